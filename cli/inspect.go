package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/cli/view"
)

// errIgnored makes an inspect command skip a name.
var errIgnored = errors.New("ignored")

// inspectCmd returns a command that prints objects as a JSON array, by a template, or as indented text with --pretty.
func inspectCmd(a *app, what, short string, complete cobra.CompletionFunc, get func(ctx context.Context, ref string) (any, error)) *cobra.Command {
	var (
		format string
		pretty bool
	)
	cmd := &cobra.Command{Use: "inspect " + what + "…", Short: short, Args: atLeast(what), ValidArgsFunction: complete, RunE: func(cmd *cobra.Command, args []string) error {
		if pretty && format != "" {
			return usagef("--pretty and --format are mutually exclusive")
		}
		objs, errs := []view.Value{}, []error(nil)
		for _, ref := range args {
			obj, err := get(cmd.Context(), ref)
			if errors.Is(err, errIgnored) {
				continue
			}
			if err != nil {
				errs = append(errs, errors.New(explain(err)))
				continue
			}
			if s, ok := obj.(serviceInfo); ok && pretty {
				errs = append(errs, a.writeServiceSummary(cmd.Context(), s))
				continue
			}
			v := view.Of(obj)
			if s, ok := obj.(sandboxInfo); ok && s.Paused {
				v = v.Replace("State", view.Of("paused"))
			}
			if !pretty {
				if v, err = a.withDockerFields(cmd.Context(), v, obj); err != nil {
					errs = append(errs, errors.New(explain(err)))
					continue
				}
			}
			objs = append(objs, v)
		}
		return errors.Join(a.showObjects(objs, format, pretty), errors.Join(errs...))
	}}
	cmd.Flags().StringVarP(&format, "format", "f", "", "json or a Go template")
	cmd.Flags().BoolVar(&pretty, "pretty", false, "print indented text instead of JSON")
	return cmd
}

func (a *app) showObjects(objs []view.Value, format string, pretty bool) error {
	switch {
	case pretty:
		for _, o := range objs {
			prettyPrint(a.stdout, o, 0)
		}
		return nil
	case format == "" || format == "json":
		out := make([]any, len(objs))
		asOf, old := a.old.since()
		for i, o := range objs {
			out[i] = o
			if !old {
				continue
			}
			var err error
			if out[i], err = withAsOf(o, asOf); err != nil {
				return err
			}
		}
		b, err := json.MarshalIndent(out, "", "    ")
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(a.stdout, string(b))
		return err
	}
	parsed, err := parseTemplate(unescape(format))
	if err != nil {
		return err
	}
	t := view.NewTemplate(parsed)
	for _, o := range objs {
		var b strings.Builder
		if err := t.Execute(&b, o); err != nil {
			return usagef("--format: %v", strings.TrimPrefix(err.Error(), "template: "))
		}
		fmt.Fprintln(a.stdout, b.String())
	}
	return nil
}

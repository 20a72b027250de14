package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/cmd/internal/cli/view"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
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
		ctx := cmd.Context()
		inspect := func(ref string) (any, error) {
			obj, err := get(ctx, ref)
			if _, isService := obj.(serviceInfo); err != nil || isService && pretty {
				return obj, err
			}
			v := view.Of(obj)
			if s, ok := obj.(sandboxInfo); ok && s.Paused {
				v = v.Replace("State", view.Of("paused"))
			}
			if pretty {
				return v, nil
			}
			return a.withDockerFields(ctx, v, obj)
		}
		objs, errs := []view.Value{}, []error(nil)
		for obj, err := range parallel.Results(args, a.atOnce, inspect) {
			switch s, isSummary := obj.(serviceInfo); {
			case errors.Is(err, errIgnored):
			case err != nil:
				errs = append(errs, errors.New(explain(err)))
			case isSummary:
				errs = append(errs, a.writeServiceSummary(ctx, s))
			default:
				objs = append(objs, obj.(view.Value))
			}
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

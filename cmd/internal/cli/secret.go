package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// secretNoun has the commands of secrets, or those of configs.
type secretNoun struct {
	*app
	kind       model.SecretKind
	name, file string // for the examples
}

func (a *app) secretCmd() *cobra.Command {
	return secretNoun{a, model.KindSecret, "db-password", "password.txt"}.command(
		`Manage secrets: passwords, keys and other contents that only the tasks of services may read. A node
gets a secret only for a task that it starts, and keeps it in memory. No command shows it.

"service create --secret NAME" gives the tasks the file /run/secrets/NAME, and --secret
source=NAME,env=VARIABLE a variable.`)
}

func (a *app) configCmd() *cobra.Command {
	return secretNoun{a, model.KindConfig, "site", "site.conf"}.command(
		`Manage configs: files that the managers keep for the tasks of services. They work like secrets, but
"config inspect" shows their contents.

"service create --config source=NAME,target=PATH" gives the tasks the file.`)
}

func (n secretNoun) command(long string) *cobra.Command {
	cmd := group(&cobra.Command{Use: n.kind.String(), Short: n.text("Manage KINDs"), Long: long})
	cmd.AddCommand(n.createCmd(), n.updateCmd(), n.lsCmd(), n.inspectCmd(), n.rmCmd())
	return cmd
}

// text fills in a help text.
func (n secretNoun) text(s string) string {
	return strings.NewReplacer("KIND", n.kind.String(), "$name", n.name, "$file", n.file,
		"$size", fmt.Sprint(n.kind.MaxSize()>>10)).Replace(s)
}

// argument returns the name of an argument that refers to an object.
func (n secretNoun) argument() string { return strings.ToUpper(n.kind.String()) }

// completeThenFile completes the first argument with first, and the second with files.
func completeThenFile(first cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		switch len(args) {
		case 0:
			return first(cmd, args, prefix)
		case 1:
			return nil, cobra.ShellCompDirectiveDefault
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

// addTemplateDriver declares --template-driver. The result reports whether the content is a template.
func (n secretNoun) addTemplateDriver(cmd *cobra.Command, help string) func() (bool, error) {
	driver := cmd.Flags().String("template-driver", "", help)
	n.mustCompleteFlag(cmd, "template-driver", completeValues("golang"))
	return func() (bool, error) {
		if *driver != "" && *driver != "golang" {
			return false, usagef("--template-driver %q: there is only golang", *driver)
		}
		return *driver != "", nil
	}
}

func (n secretNoun) createCmd() *cobra.Command {
	var labels []string
	cmd := &cobra.Command{Use: "create [FLAGS] NAME FILE", DisableFlagsInUseLine: true,
		Short: n.text("Create a KIND from a file"), Args: exactly("NAME", "FILE"),
		Long: n.text(`Create a KIND with the bytes of FILE, or of standard input if FILE is -, and print its ID.
The maximum size is $size KiB.

With --template-driver golang, each task gets the result of a Go template. That has .Service, .Node
and .Task, and the functions env, secret and config.

Like docker KIND create.`),
		Example:           n.text("  swarmnet KIND create $name $file"),
		ValidArgsFunction: completeThenFile(cobra.NoFileCompletions)}
	cmd.Flags().StringArrayVarP(&labels, "label", "l", nil, "KEY=VALUE; repeatable")
	templated := n.addTemplateDriver(cmd, "golang: the content is a template")
	if n.kind == model.KindSecret {
		cmd.Flags().StringP("driver", "d", "", "Docker's plugins for secrets are not supported")
		cmd.Flag("driver").Hidden = true
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		p := ops.SecretPut{Kind: n.kind, Name: args[0], Mode: pb.PutSecretMode_PUT_SECRET_MODE_CREATE}
		if cmd.Flags().Changed("driver") {
			return usagef("--driver: there are no plugins: pipe the value into `swarmnet secret create NAME -`")
		}
		if p.Labels, err = parse.Labels("label", labels); err == nil {
			err = model.Secret{Kind: p.Kind, Name: p.Name}.Validate()
		}
		if err != nil {
			return usageError{err}
		}
		if p.Templated, err = templated(); err != nil {
			return err
		}
		if p.Data, err = n.readContent(cmd.Context(), args[1]); err != nil {
			return err
		}
		stored, err := n.ops().PutSecret(cmd.Context(), p)
		if err == nil {
			fmt.Fprintln(n.stdout, stored.ID)
		}
		return err
	}
	return cmd
}

// readContent returns the bytes of a file, or for "-" those of the standard input.
func (n secretNoun) readContent(ctx context.Context, file string) (data []byte, err error) {
	most := n.kind.MaxSize()
	read := func(r io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(r, int64(most)+1)) }
	var f *os.File
	switch {
	case file == "-" && n.kind == model.KindSecret:
		data, err = n.secretFromStdin(ctx, "Secret: ", read)
	case file == "-":
		data, err = n.readStdin(ctx, read)
	default:
		if f, err = os.Open(file); err == nil {
			defer f.Close()
			data, err = read(f)
		}
	}
	if path, ok := errors.AsType[*os.PathError](err); ok {
		err = path.Err // the path may be a password that was given in place of a file
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot read the %s: %w; give a file, or - for standard input", n.kind, err)
	case len(data) == 0:
		return nil, fmt.Errorf("the %s is empty: expected at least 1 byte", n.kind)
	case len(data) > most:
		return nil, fmt.Errorf("the %s is too large: at most %d KiB are possible", n.kind, most>>10)
	}
	return data, nil
}

func (n secretNoun) updateCmd() *cobra.Command {
	var (
		add, remove []string
		w           waitFlags
	)
	cmd := &cobra.Command{Use: "update [FLAGS] " + n.argument() + " [FILE]", DisableFlagsInUseLine: true,
		Short: n.text("Replace the content of a KIND, and update its services"),
		Long: n.text(`Store the bytes of FILE, or of standard input if FILE is -, as a new version of a KIND. Each
service that has another version is updated by its own --update-* settings, and the command waits for
all of them. "service rollback" returns a service to the version before. A job gets the new version
when it runs again.

Without FILE, only the labels change. Docker has no such command.`),
		Example: n.text("  swarmnet KIND update $name $file"),
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && len(add)+len(remove) > 0 && !cmd.Flags().Changed("template-driver") {
				return nil
			}
			return exactly(n.argument(), "FILE")(cmd, args)
		},
		ValidArgsFunction: completeThenFile(n.completeSecrets(n.kind))}
	cmd.Flags().StringArrayVar(&add, "label-add", nil, "KEY=VALUE to set; repeatable")
	cmd.Flags().StringArrayVar(&remove, "label-rm", nil, "KEY of a label to remove; repeatable")
	templated := n.addTemplateDriver(cmd, `golang: the content is a template; "": it is not (default: unchanged)`)
	w.add(n.app, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		added, err := parse.Labels("label-add", add)
		if err != nil {
			return usageError{err}
		}
		p := ops.SecretPut{Kind: n.kind, Mode: pb.PutSecretMode_PUT_SECRET_MODE_UPDATE}
		if p.Templated, err = templated(); err != nil {
			return err
		}
		if len(args) > 1 {
			if p.Data, err = n.readContent(ctx, args[1]); err != nil {
				return err
			}
		}
		old, err := n.ops().Secret(ctx, n.kind, args[0])
		if err != nil {
			return err
		}
		p.Name = old.Name
		if !cmd.Flags().Changed("template-driver") {
			p.Templated = old.Newest().Templated
		}
		if p.Labels, err = editLabels(old.Labels, added, remove); err != nil {
			return err
		}
		stored, err := n.ops().PutSecret(ctx, p)
		if err != nil {
			return err
		}
		fmt.Fprintln(n.stdout, args[0])
		if len(p.Data) > 0 && !stored.NewVersion && !w.quiet {
			n.note(fmt.Sprintf("%s %s has this content already", n.kind, p.Name))
		}
		return n.waitForAll(ctx, w, stored.Updated)
	}
	return cmd
}

// waitForAll is wait for several services at once. Each line of the progress begins with the name of its service.
func (a *app) waitForAll(ctx context.Context, w waitFlags, changed []ops.Change) error {
	if w.detach {
		return nil
	}
	var (
		wg sync.WaitGroup
		mu sync.Mutex
	)
	errs := make([]error, len(changed))
	for i, c := range changed {
		last := ""
		say := func(to func(string)) func(string) {
			return func(line string) {
				mu.Lock()
				defer mu.Unlock()
				if line != last {
					to(c.GetSpec().GetName() + ": " + line)
				}
				last = line
			}
		}
		show := say(func(line string) {
			if !w.quiet {
				fmt.Fprintln(a.stdout, printable(line))
			}
		})
		waiting := ops.Waiting{Verify: w.verify, Show: show, End: show, Note: say(a.note)}
		wg.Go(func() {
			if err := a.ops().WaitForService(ctx, c, waiting); err != nil {
				errs[i] = errors.New(explain(err))
			}
		})
	}
	wg.Wait()
	err := errors.Join(errs...)
	if err != nil && ctx.Err() != nil {
		return exitError{errors.New("interrupted while waiting for the services: they keep converging"), 130}
	}
	return err
}

func (n secretNoun) rmCmd() *cobra.Command {
	var force bool
	cmd := &cobra.Command{Use: "rm " + n.argument() + "…", Aliases: []string{"remove"}, Short: n.text("Remove KINDs"),
		Long: n.text(`Remove KINDs with all their versions. No service may use them. If their last tasks
are being stopped, the command waits for that.

Like docker KIND rm, but a KIND that a service needs for a rollback takes --force.`),
		Example: n.text("  swarmnet KIND rm $name"),
		Args:    atLeast(n.argument()), ValidArgsFunction: n.completeSecrets(n.kind),
		RunE: func(cmd *cobra.Command, args []string) error {
			return n.eachAtOnce(args, func(ref string) error {
				return n.ops().RemoveSecret(cmd.Context(), n.kind, ref, force)
			})
		}}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "remove it even if a rollback of a service would need it")
	return cmd
}

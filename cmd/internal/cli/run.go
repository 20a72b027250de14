package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/specflags"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// ownFailure is the exit status of run and exec if swarmnet fails, and not the command in the sandbox.
const ownFailure = 125

// commandNotFound is the exit status if the command does not exist, as in a shell.
const commandNotFound = 127

// runFlags are the flags of run.
type runFlags struct {
	table          *specflags.Flags
	detach, remove bool
	cidFile        string
	volumesFrom    []string
	imageArg       string // the first argument, if it is the image
}

func (a *app) runCmd() *cobra.Command {
	var f runFlags
	cmd := &cobra.Command{Use: "run [FLAGS] IMAGE [COMMAND [ARG…]]", DisableFlagsInUseLine: true,
		Short: "Run a container or a host program on this node", Args: commandOrImage,
		Long: `Run a container on this node, which needs containerd. With "-- PROGRAM [ARG…]" in the place of IMAGE,
run a program of the host with its own network stack.

Without -d, the command's output is shown, and signals are forwarded to it. With -i, standard input is
forwarded, too, and with -t the command gets a terminal. Ctrl-P Ctrl-Q detaches and keeps the command
running, but not with --rm. When the command first exits, run exits with the same status. The status
is 125 if swarmnet itself fails, 126 if the command cannot be run, and 127 if it is not found.

No output is lost: the command waits for a slow reader. If the output is cut off, for example by a
restart of the daemon, run says so and fails.

Like docker run, with these differences:
  - It also runs host programs. Such a program sees the host's files, except for its own /dev,
    resolver files and mounts, and except for the daemon's directories. As root, it has all
    capabilities of the daemon, unless --cap-drop or the daemon drops them.
  - When standard input is closed, it is closed for the command, too, even if the container was started
    with -d.
  - Without -d, --rm is done by this program, not by the daemon.
  - --publish with --network host is refused, not ignored. SCTP ports cannot be published.
  - --network accepts mac-address= and ip6=, and may be repeated for several networks.
  - --network container:NAME also takes a task, such as web.1. The container then runs on the node of
    that task, and is stopped when the task ends.

Docker's older names --net, --net-alias and --dns-opt stand for --network, --network-alias and
--dns-option.`,
		Example: `  swarmnet run --rm -it alpine sh
  swarmnet run -d --name db --network mynet -p 5432:5432 -- postgres -D /srv/db
  swarmnet run --rm -it --network container:db -- sh
  swarmnet run -d --restart on-failure:3 -- /opt/worker`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.table.ReadFiles(); err != nil {
				return ownFailures(usageError{err})
			}
			image, command, err := splitImage(cmd, args)
			if err != nil {
				return ownFailures(err)
			}
			if image != "" {
				f.table, f.imageArg = f.table.WithImage(image), image
				if note := misplacedFlagNote(cmd, args); note != "" && isTerminal(a.stderr) {
					a.note(note)
				}
			}
			return ownFailures(a.run(cmd.Context(), f, command))
		},
		ValidArgsFunction: a.completeImageArg,
	}
	cmd.Flags().SetInterspersed(false) // flags after the command's name belong to the command
	f.add(cmd)
	a.mustCompleteFlag(cmd, "volumes-from", a.completeSandboxes(0, nil))
	f.table = specflags.Add(cmd, specflags.Run, a.lookups())
	ownUsage(cmd)
	helpByBareH(cmd)
	return cmd
}

func (f *runFlags) add(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.SetNormalizeFunc(olderFlag)
	fl.BoolVarP(&f.detach, "detach", "d", false, "run in the background and print the ID")
	fl.BoolVar(&f.remove, "rm", false, "remove the container when it exits")
	fl.StringVar(&f.cidFile, "cidfile", "", "new file to write the container's id to")
	fl.StringArrayVar(&f.volumesFrom, "volumes-from", nil,
		"mount the volumes and bind mounts of a container on this node, as `NAME[:ro]`")
}

// olderFlags maps older names of docker run's flags to the current ones.
var olderFlags = map[string]string{"net": "network", "net-alias": "network-alias", "dns-opt": "dns-option"}

func olderFlag(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	return pflag.NormalizedName(cmp.Or(olderFlags[name], name))
}

// spec returns the flags as text, and the spec for them.
func (f *runFlags) spec(command []string) (in parse.Sandbox, spec model.SandboxSpec, err error) {
	if in, err = f.table.Sandbox(command); err != nil {
		return in, spec, err
	}
	if f.remove && in.Restart != "no" && in.Restart != "" {
		return in, spec, fmt.Errorf("--rm cannot be combined with --restart %s: one removes what the other "+
			"starts again",
			in.Restart)
	}
	spec, err = f.table.SandboxSpec(in)
	spec.AutoRemove = f.remove && f.detach
	return in, spec, cmp.Or(err, ownlabels.Container.Check(spec.Task.Labels, nil))
}

// run creates and starts a sandbox.
func (a *app) run(ctx context.Context, f runFlags, command []string) error {
	in, spec, err := f.spec(command)
	if err != nil {
		return usageError{err}
	}
	if in.Stdin && in.TTY && !f.detach && !isTerminal(a.stdin) {
		return usagef("-t with -i needs a terminal, and standard input is not one: omit -t")
	}
	chosenNode := a.node
	if err := a.goToOwner(ctx, &spec); err != nil {
		return err
	}
	if err := a.inheritMounts(ctx, f, &spec.Task); err != nil {
		return err
	}
	if c := spec.Task.Container; c != nil {
		image, err := a.pull(ctx, a.stderr, c.Image, c.Pull)
		if err != nil {
			return withProgramHint(err, f.imageArg)
		}
		in.Expose = append(in.Expose, image.GetExposedPorts()...)
		if in.PublishAll {
			exposed, err := in.Spec(os.LookupEnv)
			if err != nil {
				return fmt.Errorf("the ports of image %s: %w", c.Image, err)
			}
			spec.Ports = exposed.Ports
		}
	}
	volumeWarnings := a.ops().VolumeWarnings(ctx, spec.Task) // before it is a writer itself
	cid, err := openCIDFile(f.cidFile)
	if err != nil {
		return err
	}
	local, err := a.ops().Local(ctx)
	if err != nil {
		return cid.discard(err)
	}
	s, warnings, err := ops.CreateSandbox(ctx, local, spec, f.detach)
	if err != nil {
		return cid.discard(err)
	}
	a.warn(append(volumeWarnings, warnings...))
	outlivesCommand := f.detach || !f.remove
	if outlivesCommand && a.node != chosenNode {
		a.note("it runs on the node of its task: further commands need --node " + model.ShortID(a.node))
	}
	a.notes(a.ops().FullNetworksOf(ctx, local, spec.Networks))
	if in.PublishAll && len(in.Expose) == 0 {
		fmt.Fprintln(a.stderr, "note: -P publishes the ports of --expose, and none is given")
	}
	if err := cid.write(string(s.ID)); err != nil {
		return err
	}
	if f.detach {
		fmt.Fprintln(a.stdout, s.ID)
		return nil
	}
	how := following{start: true, interactive: in.Stdin, detachable: !f.remove, remove: f.remove}
	err = a.follow(ctx, local, s, how)
	if failed, ok := errors.AsType[notStarted](err); ok {
		_ = ops.RemoveSandbox(ctx, local, s.ID) // the reason of the failure matters more
		return cid.discard(failed.error)
	}
	return err
}

// inheritMounts applies --volumes-from.
func (a *app) inheritMounts(ctx context.Context, f runFlags, t *model.TaskSpec) error {
	sources, err := ordered.Convert(f.volumesFrom, ops.ParseMountSource)
	if err != nil {
		return usagef("--volumes-from %v", err)
	}
	t.Mounts, err = a.ops().InheritMounts(ctx, t.Mounts, sources)
	return err
}

// goToOwner handles a sandbox that joins a task's network. If the task is on another node, run continues there.
func (a *app) goToOwner(ctx context.Context, spec *model.SandboxSpec) error {
	if spec.Mode != model.ModeShared || a.node != "" {
		return nil
	}
	_, id, err := a.enter(ctx, string(spec.SharedWith))
	if err != nil {
		return err
	}
	spec.SharedWith = model.TaskID(id)
	return nil
}

// cidFile is the file of --cidfile, or nil.
type cidFile struct{ *os.File }

func openCIDFile(path string) (*cidFile, error) {
	if path == "" {
		return nil, nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("--cidfile %s: the file exists: another container may run under its id; remove the file if not", path)
	}
	if err != nil {
		return nil, fmt.Errorf("--cidfile: %w", err)
	}
	return &cidFile{f}, nil
}

func (c *cidFile) write(id string) error {
	if c == nil {
		return nil
	}
	_, err := c.WriteString(id)
	if err = errors.Join(err, syncAndClose(c.File)); err != nil {
		return fmt.Errorf("--cidfile: %w", err)
	}
	return nil
}

// discard removes the file because its sandbox was not started.
func (c *cidFile) discard(why error) error {
	if c == nil {
		return why
	}
	c.Close() // write may have done so
	return errors.Join(why, os.Remove(c.Name()))
}

// ownFailures gives an error of swarmnet the exit status ownFailure. The exit status of the sandbox's command is
// unchanged.
func ownFailures(err error) error {
	var st exitStatus
	var exit exitError
	switch {
	case err == nil, errors.As(err, &st), errors.As(err, &exit):
		return err
	}
	code, text := ownFailure, explain(err)
	switch wire.CauseOf(err) {
	case model.CauseNotFound:
		code = 127
	case model.CauseNotExecutable:
		code = 126
	}
	return exitError{errors.New(text), code}
}

// ownUsage gives a usage error the exit status ownFailure, because 2 may come from the sandbox's command.
func ownUsage(cmd *cobra.Command) {
	args := cmd.Args
	cmd.Args = func(cmd *cobra.Command, given []string) error { return ownFailures(args(cmd, given)) }
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return ownFailures(flagError(cmd, err)) })
}

// helpByBareH frees -h for a flag with a value. Without the value, -h still shows the help.
func helpByBareH(cmd *cobra.Command) {
	cmd.Flags().Bool("help", false, "help for "+cmd.Name())
	inner := cmd.FlagErrorFunc()
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if bare, ok := errors.AsType[*pflag.ValueRequiredError](err); ok && bare.GetSpecifiedName() == "h" {
			return pflag.ErrHelp
		}
		return inner(cmd, err)
	})
}

// completeCommand leaves the completion of the command and its arguments to the shell.
func completeCommand(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

func (a *app) mustCompleteFlag(cmd *cobra.Command, flag string, f cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, f); err != nil {
		panic(err) // the flag's name is a constant
	}
}

func (a *app) completeRunNetwork(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if name, ok := strings.CutPrefix(prefix, "container:"); ok {
		var out []string
		names, _ := a.completeTasks(0, nil)(cmd, nil, name)
		for _, n := range names {
			out = append(out, "container:"+n)
		}
		return out, cobra.ShellCompDirectiveNoFileComp
	}
	out := a.networkRefs(nil, prefix, nil)
	if strings.HasPrefix("container:", prefix) {
		out = append(out, "container:")
	}
	return out, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

// commandOrImage requires an image or a program.
func commandOrImage(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("image") {
		return nil
	}
	return atLeast("IMAGE")(cmd, args)
}

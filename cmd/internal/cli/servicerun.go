package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// runEndTimeout bounds each request to the managers after the command of a run has ended.
const runEndTimeout = 15 * time.Second

func (a *app) serviceRunCmd() *cobra.Command {
	var (
		o          ops.RunOptions
		detach     bool
		entrypoint string
	)
	cmd := &cobra.Command{Use: "run [FLAGS] SERVICE COMMAND [ARG…]", DisableFlagsInUseLine: true,
		Short: "Run a command once, with the settings of a service", Args: atLeast("SERVICE"),
		Long: `Run a command in a new task with a service's image, variables, secrets, volumes, networks and limits,
for a console, a backfill or a nightly task. Network policies take the task for the service. It gets
none of the service's connections, and keeps running through deploys. The operator role is enough.

The command runs at most once. A drain stops it, and nothing starts it again.

Its output is shown, signals are forwarded, and run exits with its status. The status is 126 if the
command cannot be run, 127 if it is not found, and 125 if swarmnet fails. The error then says whether
the command may have run.

If this program is killed or loses its connection, a console (-it) hangs up: it gets SIGHUP, and SIGKILL
5 s later. Any other command keeps running, and its input stays open.

With -d, run prints the name of a job for "swarmnet service logs", "ps" and "rm". The job is removed a
day after its end, or with its service.

Like docker compose run, but for services, and only with a command.`,
		Example: `  swarmnet service run -it web sh
  swarmnet service run web env
  swarmnet service run -d -e BATCH=500 web /opt/backfill`,
		ValidArgsFunction: a.complete(1, serviceNames),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			o.Command, o.Attached = args[1:], !detach
			if len(o.Command) > 0 && o.Command[0] == "--" {
				o.Command = o.Command[1:]
			}
			if cmd.Flags().Changed("entrypoint") {
				o.Entrypoint = []string{entrypoint}
			}
			o.Env, err = parse.Env(o.Env, os.LookupEnv)
			switch {
			case err != nil:
			case len(o.Command) == 0 && entrypoint == "":
				err = errors.New("expected a command, because the service's own program must not start twice")
			case o.Stdin && o.TTY && o.Attached && !isTerminal(a.stdin):
				err = errors.New("-t with -i needs a terminal, and standard input is not one: omit -t")
			default:
				err = a.runOfService(cmd.Context(), args[0], o)
			}
			return ownFailures(err)
		}}
	fl := cmd.Flags()
	fl.SetInterspersed(false) // flags after the service's name belong to the command
	fl.BoolVarP(&detach, "detach", "d", false, "run in the background and print the job's name")
	fl.BoolVarP(&o.Stdin, "interactive", "i", false, "forward standard input")
	fl.BoolVarP(&o.TTY, "tty", "t", false, "give the command a terminal")
	fl.StringArrayVarP(&o.Env, "env", "e", nil, "KEY=VALUE, or KEY to take the value from this environment; repeatable")
	fl.StringVar(&entrypoint, "entrypoint", "", "`program` that replaces the service's entrypoint; empty: none")
	ownUsage(cmd)
	return cmd
}

func (a *app) runOfService(ctx context.Context, ref string, o ops.RunOptions) error {
	s, err := a.ops().Service(ctx, ref)
	if ops.IsNotFound(err) {
		err = a.suggestStackService(ctx, ref, err)
	}
	if err != nil {
		return err
	}
	if o.Entrypoint != nil && s.Spec.Task.Container == nil {
		return fmt.Errorf("service %s has no image, and so no entrypoint: omit --entrypoint", s.Spec.Name)
	}
	spec := ops.RunSpec(s.Service, o)
	if err := a.ops().CreateRun(ctx, spec); err != nil {
		return err
	}
	if s.Spec.ChoosesAddresses() {
		a.note("the run does not get the static IP of " + s.Spec.Name)
	}
	if !o.Attached {
		_, err := fmt.Fprintln(a.stdout, spec.Name)
		return err
	}
	t, err := a.ops().PrepareRun(ctx, spec.Name, a.note)
	switch {
	case err != nil:
		err = notRun(explain(err))
	case t.Status.State.Terminal():
		err = rejectionOf(t)
	default:
		err = a.followRun(ctx, t)
	}
	if _, mayStillRun := errors.AsType[unknownResult](err); mayStillRun {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runEndTimeout)
	defer cancel()
	if err := a.ops().RemoveRun(ctx, spec.Name); err != nil {
		a.note(fmt.Sprintf("job %s stays for a day: %s", spec.Name, explain(err)))
	}
	return err
}

// followRun attaches to the task of a run, which starts it, and returns the result of its command.
func (a *app) followRun(ctx context.Context, t model.Task) error {
	if own, _ := a.info(ctx); own.GetNodeId() != string(t.Node) { // a laptop has no node of its own
		a.node = string(t.Node)
	}
	local, err := a.local(ctx)
	if err != nil {
		return notRun(explain(err))
	}
	opened := false
	exit, err := a.talk(ctx, conversation{
		open: func(ctx context.Context) (pb.Local_ExecClient, error) {
			stream, err := local.AttachRun(ctx)
			opened = err == nil
			return stream, err
		},
		start: &pb.ExecStart{Ref: string(t.ID), Tty: t.Spec.TTY, Interactive: t.Spec.Stdin},
	})
	run := t.ServiceName
	notAttached := status.Code(err) == codes.FailedPrecondition
	switch {
	case status.Code(err) == codes.PermissionDenied:
		return notRun(explain(err) + ", or add -d")
	case err != nil && !opened:
		return notRun(explain(err))
	case err != nil && !notAttached:
		return unknownResult{run, explain(err)}
	case exit.GetErr() != "":
		return unknownResult{run, exit.GetErr()}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runEndTimeout)
	defer cancel()
	ended, readErr := a.ops().AwaitRun(ctx, run, func(model.Task) bool { return false })
	stopped := ended.Status.State == model.TaskShutdown || ops.IsNotFound(readErr)
	switch code := int(exit.GetCode()); {
	case notAttached && ended.Status.State == model.TaskRejected:
		return rejectionOf(ended)
	case notAttached:
		return unknownResult{run, explain(err)}
	case stopped: // many programs exit with 0 at their stop signal
		why := cmp.Or(ended.StopReason, ended.Status.Message, "its job was removed")
		err := fmt.Errorf("the command was stopped, and may be incomplete: %s", why)
		return exitError{err, cmp.Or(code, ownFailure)}
	case ended.Status.Cause.Code == model.CauseOutOfMemory && code != 0:
		return exitError{errors.New(ended.Status.Err), code}
	}
	return exitOf(exit)
}

func notRun(why string) error { return errors.New("the command has not run: " + why) }

// rejectionOf returns the error for a task that has ended before its command started.
func rejectionOf(t model.Task) error {
	statuses := map[model.CauseCode]int{model.CauseNotFound: commandNotFound, model.CauseNotExecutable: 126}
	why := cmp.Or(t.Status.Err, t.StopReason, t.Status.Message)
	return exitError{notRun(why), cmp.Or(statuses[t.Status.Cause.Code], ownFailure)}
}

// unknownResult is the error of a run whose command may have started, and whose end the client has not seen.
type unknownResult struct{ run, why string }

func (u unknownResult) Error() string {
	return fmt.Sprintf("the result is unknown, and the command is not repeated: see `swarmnet service ps %s` (%s)",
		u.run, u.why)
}

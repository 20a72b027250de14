package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) attachCmd() *cobra.Command {
	var noStdin bool
	cmd := &cobra.Command{Use: "attach NAME", Short: "Attach this terminal to the command of a running container", Args: exactly("NAME"),
		ValidArgsFunction: a.completeSandboxes(1, running),
		Long: `Show the output of a running container on this node, or of a service's task, from now on. If it
was created with -i, standard input is forwarded, and with -t the terminal. Signals are forwarded,
too. The exit status is that of the container's command. On a terminal, Ctrl-P Ctrl-Q detaches, and the
command keeps running. While attached, the command waits for a slow reader.

Like docker attach, with these differences:
  - When standard input is closed, it is closed for the command, too.
  - There is no --detach-keys and no --sig-proxy.`,
		Example: "  swarmnet run -dit --name box -- sh\n  swarmnet attach box",
		RunE: func(cmd *cobra.Command, args []string) error {
			s, local, err := a.ops().Sandbox(cmd.Context(), args[0])
			if err == nil {
				f := following{interactive: s.Spec.Task.Stdin && !noStdin, detachable: true}
				err = a.follow(cmd.Context(), local, s, f)
			}
			return ownFailures(err)
		}}
	cmd.Flags().BoolVar(&noStdin, "no-stdin", false, "do not attach standard input")
	ownUsage(cmd)
	return cmd
}

// following configures how the output of a running sandbox is shown.
type following struct {
	interactive bool // pass standard input on
	detachable  bool // Ctrl-P Ctrl-Q detaches
	start       bool // start the sandbox once its output is attached
	remove      bool // remove the sandbox when it has ended
}

// follow shows the output of a sandbox, passes signals on, and returns the exit status of its command.
func (a *app) follow(ctx context.Context, local pb.LocalClient, s sandboxInfo, f following) error {
	task, ref := s.Spec.Task, &pb.ObjectRef{Ref: string(s.ID)}
	c := conversation{
		open:       func(ctx context.Context) (pb.Local_ExecClient, error) { return local.Attach(ctx) },
		start:      &pb.ExecStart{Ref: ref.Ref, Tty: task.TTY, Interactive: f.interactive, Await: f.start},
		detachable: f.detachable && f.interactive && task.TTY,
	}
	if f.start {
		c.launch = func() error {
			_, err := local.StartSandbox(ctx, ref)
			return err
		}
	}
	exit, err := a.talk(ctx, c)
	if errors.Is(err, errDetached) {
		fmt.Fprintf(a.stderr, "\r\n%s keeps running: reattach with `swarmnet attach %s`\r\n", s.Spec.Name, s.Spec.Name)
		return nil
	} else if err != nil {
		return err
	}
	if s.Service != "" || task.Restart.Condition != model.RestartNone { // the next run may have begun
		return exitOf(exit)
	}
	if err := awaitEnd(context.WithoutCancel(ctx), local, ref, exit, f.remove); err != nil {
		return err
	}
	return exitOf(exit)
}

// awaitEnd waits until the daemon has recorded the end of a sandbox, and removes it on request. It returns the recorded
// status, which has more details, unless exit has a reason of its own.
func awaitEnd(ctx context.Context, local pb.LocalClient, ref *pb.ObjectRef, exit *pb.ExecExit, remove bool) error {
	if exit.GetErr() != "" && !remove {
		return nil
	}
	var s sandboxInfo
	m, err := local.WaitSandbox(ctx, ref)
	if err == nil {
		s, err = ops.SandboxFrom(m)
	}
	if err == nil && remove {
		err = ops.RemoveSandbox(ctx, local, s.ID)
	}
	if exit.GetErr() != "" || ops.IsNotFound(err) { // it may have been removed while its last output was read
		return nil
	}
	return cmp.Or(err, ended(s))
}

var errDetached = errors.New("detached")

// ended converts the status of a sandbox to the exit status of this program. It prints an error only if the command
// could not be run, because otherwise the command's own output explains the failure.
func ended(s sandboxInfo) error {
	switch code := s.Status.ExitCode; {
	case s.Status.Err != "" && s.Started.IsZero() && code != 0:
		return exitError{errors.New(s.Status.Err), code}
	case s.Status.Err != "" && code == 0:
		return errors.New(s.Status.Err)
	case code != 0:
		return exitStatus(code)
	}
	return nil
}

// forwardSignals passes the signals that would end this program to send, until stop is called.
func forwardSignals(ctx context.Context, send func(ctx context.Context, name string) error) (stop func()) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, slices.Collect(maps.Keys(forwarded))...)
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case s := <-signals:
				wg.Go(func() { send(ctx, forwarded[s]) }) //nolint:errcheck // the workload has ended
			}
		}
	})
	return func() {
		signal.Stop(signals)
		cancel()
		wg.Wait()
	}
}

// plainLines returns a function that writes the chunks of a log unchanged.
func plainLines(stdout, stderr io.Writer) func(*pb.LogChunk) error {
	return func(c *pb.LogChunk) error {
		w := stdout
		if c.GetStderr() {
			w = stderr
		}
		_, err := w.Write(c.GetData())
		return err
	}
}

// copyLogs passes the output of a sandbox to sink.
func copyLogs(ctx context.Context, local pb.LocalClient, req *pb.LogsRequest, sink func(*pb.LogChunk) error) error {
	stream, err := local.Logs(ctx, req)
	if err != nil {
		return err
	}
	for {
		c, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF), ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		}
		if err := sink(c); err != nil {
			return err
		}
	}
}

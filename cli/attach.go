package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) attachCmd() *cobra.Command {
	var noStdin bool
	cmd := &cobra.Command{Use: "attach NAME", Short: "Attach this terminal to the command of a running sandbox", Args: exactly("NAME"),
		ValidArgsFunction: a.completeSandboxes(1, running),
		Long: `Show the output of a running sandbox of this node, or of a service's task, from now on. If the
sandbox was made with -i, standard input is passed on, and with -t the terminal. Signals are passed
on, too. The exit status is that of the sandbox's command. On a terminal, Ctrl-P Ctrl-Q detaches,
and the command keeps running.

Like docker attach, with these differences:
  - If standard input ends, it ends for the command, too.
  - There is no --detach-keys and no --sig-proxy.`,
		Example: "  swarmnet run -dit --name box -- sh\n  swarmnet attach box",
		RunE: func(cmd *cobra.Command, args []string) error {
			s, local, err := a.ops().Sandbox(cmd.Context(), args[0])
			if err == nil {
				err = a.follow(cmd.Context(), local, s, following{interactive: s.Spec.Task.Stdin && !noStdin, detachable: true, fromNow: true})
			}
			return ownFailures(err)
		}}
	cmd.Flags().BoolVar(&noStdin, "no-stdin", false, "do not pass standard input on")
	ownUsage(cmd)
	return cmd
}

// following configures how the output of a running sandbox is shown.
type following struct {
	interactive bool // pass standard input on
	detachable  bool // Ctrl-P Ctrl-Q detaches
	fromNow     bool // skip the earlier output of this run
	before      int  // octets of output from earlier runs, which are skipped
	remove      bool // remove the sandbox when it has ended
}

// follow shows the output of a sandbox, passes signals on, and returns the exit status of its command.
func (a *app) follow(ctx context.Context, local pb.LocalClient, s sandboxInfo, f following) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // the command handles interrupts
	defer cancel()
	task := s.Spec.Task
	err := errAlreadyEnded
	if f.fromNow || task.Stdin || task.TTY {
		err = a.join(ctx, local, s, f)
	}
	switch {
	case errors.Is(err, errDetached):
		fmt.Fprintf(a.stderr, "\r\n%s goes on: `swarmnet attach %s` takes part again\r\n", s.Spec.Name, s.Spec.Name)
		return nil
	case errors.Is(err, errAlreadyEnded) && !f.fromNow:
		err = a.followLog(ctx, local, s, f.before)
	}
	if err != nil {
		return err
	}
	m, err := local.WaitSandbox(ctx, &pb.ObjectRef{Ref: string(s.ID)})
	if err != nil {
		return err
	}
	if s, err = ops.SandboxFrom(m); err != nil {
		return err
	}
	if f.remove { // reached only if the sandbox has ended, not if the connection to the daemon was lost
		if err := ops.RemoveSandbox(ctx, local, s.ID); err != nil {
			return err
		}
	}
	return ended(s)
}

var (
	errDetached     = errors.New("detached")
	errAlreadyEnded = errors.New("the command has ended already")
)

// join attaches to a sandbox until its command ends.
func (a *app) join(ctx context.Context, local pb.LocalClient, s sandboxInfo, f following) error {
	task := s.Spec.Task
	err := a.talk(ctx, conversation{
		open:  func(ctx context.Context) (pb.Local_ExecClient, error) { return local.Attach(ctx) },
		start: &pb.ExecStart{Ref: string(s.ID), Tty: task.TTY, Interactive: f.interactive}, detachable: f.detachable && f.interactive && task.TTY,
	})
	var st exitStatus
	switch {
	case errors.As(err, &st):
		return nil // the caller reads the final status, which has more details
	case status.Code(err) == codes.FailedPrecondition && !f.fromNow:
		return errAlreadyEnded
	}
	return err
}

// followLog copies the log of a sandbox, without the first before octets, until the sandbox ends.
func (a *app) followLog(ctx context.Context, local pb.LocalClient, s sandboxInfo, before int) error {
	stopSignals := forwardSignals(ctx, func(ctx context.Context, name string) error {
		_, err := local.SignalSandbox(ctx, &pb.SignalSandboxRequest{Ref: string(s.ID), Signal: name})
		return err
	})
	defer stopSignals()
	out, errOut := skipping(before, a.stdout, a.stderr)
	return copyLogs(ctx, local, &pb.LogsRequest{Task: string(s.ID), Follow: true}, plainLines(out, errOut))
}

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
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2)
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case s := <-signals:
				if sig, ok := s.(syscall.Signal); ok {
					wg.Go(func() { send(ctx, unix.SignalName(sig)) }) //nolint:errcheck // the workload has ended
				}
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

// outputSize returns the length of the output of a sandbox so far, in bytes.
func outputSize(ctx context.Context, local pb.LocalClient, id string) (int, error) {
	n := 0
	err := copyLogs(ctx, local, &pb.LogsRequest{Task: id}, func(c *pb.LogChunk) error { n += len(c.GetData()); return nil })
	return n, err
}

// skipper drops the first *left bytes. Several writers can share the counter.
type skipper struct {
	left *int
	w    io.Writer
}

// skipping returns writers that drop the first n bytes, counted over both.
func skipping(n int, stdout, stderr io.Writer) (out, errOut io.Writer) {
	if n == 0 {
		return stdout, stderr
	}
	return skipper{&n, stdout}, skipper{&n, stderr}
}

func (s skipper) Write(b []byte) (int, error) {
	drop := min(*s.left, len(b))
	*s.left -= drop
	if drop == len(b) {
		return len(b), nil
	}
	n, err := s.w.Write(b[drop:])
	return drop + n, err
}

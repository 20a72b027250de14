package daemon

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (s *localServer) Attach(stream execServer) error { return s.attachClient(stream, false) }

func (s *localServer) AttachRun(stream execServer) error { return s.attachClient(stream, true) }

func (s *localServer) attachClient(stream execServer, toRun bool) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	start := first.GetStart()
	if start == nil {
		return badRequest(errors.New("the first message of an attachment says to what"))
	}
	a, err := s.d.awaitAgent(stream.Context())
	if err != nil {
		return err
	}
	if err := s.notAdopted(start.GetRef()); err != nil {
		return err
	}
	sb, err := s.find(a, start.GetRef())
	if err != nil {
		return err
	}
	if toRun && !awaitsClient(sb) { // this also keeps operators out of all other containers
		return status.Errorf(codes.FailedPrecondition, "%s is no run that waits for its client", sb.Spec.Name)
	}
	var hangUp func() // nil unless this is the client of a console
	if toRun && sb.Spec.Task.IsConsole() {
		hangUp = a.HoldConsole(sb.ID)
		defer hangUp()
	}
	ready, expected := func() {}, false
	if sb.State != swarmnet.SandboxRunning {
		mayAwait := toRun || (start.GetAwait() && taskOf(sb) == "")
		if !mayAwait {
			return notRunning(sb)
		}
		started, done := a.ExpectJoin(sb.ID)
		ready = sync.OnceFunc(done)
		defer ready()
		if err := s.awaitStart(stream, a, sb, started); err != nil {
			return err
		}
		select {
		case <-started:
			expected = true
		default:
		}
	}
	ends := &stdio{typed: make(chan []byte, 64)}
	defer ends.close()
	if err := ends.openOutput(); err != nil {
		ends.closeTheirs()
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	joined, err := a.Join(sb.ID, ends.theirs[1], ends.theirs[2])
	ends.closeTheirs()
	if err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	ends.eof, ends.exited = joined.CloseInput, joined.Exited
	if sb.Spec.Task.TTY {
		ends.tty, ends.terminal = true, joined.Input
	}
	switch {
	case start.GetInteractive() && joined.Input == nil:
		return status.Errorf(codes.FailedPrecondition, "the standard input of container %s is not open: it was made without -i", sb.Spec.Name)
	case start.GetInteractive():
		ends.input = joined.Input
	case joined.Input != nil && ends.terminal == nil:
		joined.Input.Close()
	}
	if expected && joined.Late {
		return status.Error(codes.DataLoss, "the daemon was too slow to attach before the first output")
	}
	ends.resize(start.GetSize())
	joined.Resized()
	ready()
	ends.hangUp = hangUp
	signal := func(name string) error { return s.signal(stream.Context(), sb, name) }
	result := &pb.ExecExit{Code: ends.serve(stream, signalledProcess{joined.Process, signal})}
	if !joined.Complete() {
		result.Err = "the output is incomplete: the daemon is stopping, or the container's shim was killed"
	}
	return exit(stream, result)
}

// awaitStart accepts an attachment, and waits until the sandbox has started, has failed to start, or is removed.
func (s *localServer) awaitStart(stream execServer, a *agent.Agent, was swarmnet.Sandbox, started <-chan struct{},
) error {
	accept(stream)
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	go func() {
		select {
		case <-started:
			cancel()
		case <-ctx.Done():
		}
	}()
	if was.Spec.Task.RunOf != nil {
		s.awaitWithdrawal(ctx, a, was.ID)
		return stream.Context().Err()
	}
	_ = s.await(ctx, was.ID, func(now local.Sandbox) bool { // the start may have begun before ExpectJoin
		return now.State == swarmnet.SandboxRunning || now.Finished.After(was.Finished)
	})
	return stream.Context().Err()
}

// awaitWithdrawal returns when a task has ended or must stop, or when ctx ends.
func (s *localServer) awaitWithdrawal(ctx context.Context, a *agent.Agent, id swarmnet.TaskID) {
	for wake.Sleep(ctx, 200*time.Millisecond) {
		if now, err := s.find(a, string(id)); err != nil || !now.Wanted {
			return
		}
	}
}

// awaitsClient reports whether a sandbox is the task of a run that needs a client, and has not started.
func awaitsClient(sb swarmnet.Sandbox) bool {
	of := sb.Spec.Task.RunOf
	return of != nil && of.Attached && sb.Wanted && sb.Started.IsZero()
}

// accept sends the headers of a stream, so that the client need not wait for a message to know that it has begun.
func accept(stream grpc.ServerStream) { _ = stream.SendHeader(nil) } // fails if they were sent before

// signalledProcess is a process whose signals are sent through localServer.signal, which records them in the sandbox's
// state.
type signalledProcess struct {
	executor.Process
	signal func(name string) error
}

func (c signalledProcess) Signal(name string) error { return c.signal(name) }

func notRunning(sb swarmnet.Sandbox) error {
	if taskOf(sb) != "" {
		return wire.Failed(swarmnet.CauseNotRunning,
			fmt.Sprintf("task %s does not run: `swarmnet service ps` shows why", sb.Spec.Name))
	}
	return wire.Failed(swarmnet.CauseNotRunning,
		fmt.Sprintf("container %s does not run: start it with `swarmnet start %[1]s`", sb.Spec.Name))
}

// signal sends a signal to a sandbox's process. This may also be a task of a service. If that ends, the service's
// restart policy applies.
func (s *localServer) signal(ctx context.Context, sb swarmnet.Sandbox, name string) error {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return err
	}
	if err := s.noteSignal(sb, name); err != nil {
		return refusal(err)
	}
	if err := a.Signal(sb.ID, name); err != nil {
		return status.Errorf(codes.FailedPrecondition, "container %s cannot be signalled: %v", sb.Spec.Name, err)
	}
	return nil
}

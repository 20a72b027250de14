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

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A run is what `swarmnet service run` creates: a job with a single task that has the settings of a service (see
// model.RunOf). Its task may wait for a client before it starts. A console is a run whose client types into its
// terminal, and it ends with that client.

func (s *localServer) Attach(stream execStream) error { return s.attachClient(stream, false) }

func (s *localServer) AttachRun(stream execStream) error { return s.attachClient(stream, true) }

// attachClient connects a client to the standard files of a sandbox's main process. With forRun, it accepts only the
// task of a run that waits for its client.
func (s *localServer) attachClient(stream execStream, forRun bool) error {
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
	if err := s.checkNotAdopted(start.GetRef()); err != nil {
		return err
	}
	sb, err := s.findSandboxToEnter(stream.Context(), a, start.GetRef())
	if err != nil {
		return err
	}
	// A user with the role "operator" may call AttachRun, but not Attach. This check keeps that user out of all other
	// containers.
	if forRun && !awaitsClient(sb) {
		return status.Errorf(codes.FailedPrecondition, "%s is no run that waits for its client", sb.Spec.Name)
	}
	var hangUp func() // ends the console; nil unless this is the client of a console
	if forRun && sb.Spec.Task.IsConsole() {
		hangUp = a.HoldConsole(sb.ID)
		defer hangUp()
	}
	// If the sandbox does not run, wait for its start. Its process then holds its output back until releaseOutput is
	// called, so that the client loses none. sawStart means that the wait has ended with such a start.
	releaseOutput, sawStart := func() {}, false
	if sb.State != model.SandboxRunning {
		// Await is only for standalone containers: a user cannot start a service's task again.
		mayAwait := forRun || (start.GetAwait() && serviceOfTask(sb) == "")
		if !mayAwait {
			return notRunningError(sb)
		}
		// The agent calls it a Join when a client attaches to a process.
		started, stopExpecting := a.ExpectJoin(sb.ID)
		releaseOutput = sync.OnceFunc(stopExpecting)
		defer releaseOutput()
		if err := s.awaitStart(stream, a, sb, started); err != nil {
			return err
		}
		select {
		case <-started:
			sawStart = true
		default:
		}
	}
	files := &stdio{inputQueue: make(chan []byte, inputQueueLength)}
	defer files.close()
	if err := files.openOutput(); err != nil {
		files.closeCommandEnds()
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	// Connect the process's standard output and standard error to the pipes.
	attachment, err := a.Join(sb.ID, files.commandEnds[1], files.commandEnds[2])
	files.closeCommandEnds()
	if err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	files.sendEOF, files.hasExited = attachment.CloseInput, attachment.Exited
	if sb.Spec.Task.TTY { // Input is then the terminal, which is also needed for resizing
		files.tty, files.terminal = true, attachment.Input
	}
	switch {
	case start.GetInteractive() && attachment.Input == nil:
		return status.Errorf(codes.FailedPrecondition, "the standard input of container %s is not open: it was made without -i", sb.Spec.Name)
	case start.GetInteractive():
		files.input = attachment.Input
	case attachment.Input != nil && files.terminal == nil:
		attachment.Input.Close() // neither input nor resizing needs it
	}
	// A client that has waited for the start expects all output. Late means that the process has stopped holding it
	// back.
	if sawStart && attachment.Late {
		return status.Error(codes.DataLoss, "the daemon was too slow to attach before the first output")
	}
	files.resize(start.GetSize())
	attachment.Resized() // tells the process
	releaseOutput()
	files.hangUp = hangUp
	signal := func(name string) error { return s.sendSignal(stream.Context(), sb, name) }
	result := &pb.ExecExit{Code: files.serve(stream, signalledProcess{attachment.Process, signal})}
	if !attachment.Complete() {
		result.Err = "the output is incomplete: the daemon is stopping, or the container's shim was killed"
	}
	return sendExit(stream, result)
}

// awaitStart sends the stream's headers, and waits until the sandbox has started, has failed to start, or is removed.
func (s *localServer) awaitStart(stream execStream, a *agent.Agent, before model.Sandbox, started <-chan struct{},
) error {
	sendHeaders(stream)
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	// Normally the wait ends here: the start cancels ctx.
	go func() {
		select {
		case <-started:
			cancel()
		case <-ctx.Done():
		}
	}()
	// The two waits below end with ctx, or by themselves if that start will never come.
	if before.Spec.Task.RunOf != nil {
		s.awaitTaskUnwanted(ctx, a, before.ID)
		return stream.Context().Err()
	}
	_ = s.awaitSandbox(ctx, before.ID, func(now local.Sandbox) bool {
		// It runs by a start that began before ExpectJoin, or a start has failed or ended already.
		return now.State == model.SandboxRunning || now.Finished.After(before.Finished)
	})
	return stream.Context().Err()
}

// awaitTaskUnwanted returns when a task has ended or must stop, or when ctx ends.
func (s *localServer) awaitTaskUnwanted(ctx context.Context, a *agent.Agent, id model.TaskID) {
	for wake.Sleep(ctx, 200*time.Millisecond) {
		if now, err := s.findSandbox(a, string(id)); err != nil || !now.Wanted {
			return
		}
	}
}

// awaitsClient reports whether a sandbox is the task of a run that needs a client, and has not started.
func awaitsClient(sb model.Sandbox) bool {
	of := sb.Spec.Task.RunOf
	return of != nil && of.Attached && sb.Wanted && sb.Started.IsZero()
}

// sendHeaders sends the headers of a stream, so that the client need not wait for a message to know that it has begun.
func sendHeaders(stream grpc.ServerStream) { _ = stream.SendHeader(nil) } // fails if they were sent before

// signalledProcess is a process whose signals are sent through localServer.sendSignal, which records them in the
// sandbox's state.
type signalledProcess struct {
	executor.Process
	signal func(name string) error
}

func (c signalledProcess) Signal(name string) error { return c.signal(name) }

func notRunningError(sb model.Sandbox) error {
	if serviceOfTask(sb) != "" {
		return wire.Failed(model.CauseNotRunning,
			fmt.Sprintf("task %s does not run: `swarmnet service ps` shows why", sb.Spec.Name))
	}
	return wire.Failed(model.CauseNotRunning,
		fmt.Sprintf("container %s does not run: start it with `swarmnet start %[1]s`", sb.Spec.Name))
}

// sendSignal sends a signal to a sandbox's process. The sandbox may also be a task of a service. If that task ends, the
// service's restart policy applies.
func (s *localServer) sendSignal(ctx context.Context, sb model.Sandbox, name string) error {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return err
	}
	if err := s.recordSignal(sb, name); err != nil {
		return refusalToStatus(err)
	}
	if err := a.Signal(sb.ID, name); err != nil {
		return status.Errorf(codes.FailedPrecondition, "container %s cannot be signalled: %v", sb.Spec.Name, err)
	}
	return nil
}

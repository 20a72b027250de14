package daemon

import (
	"context"
	"errors"
	"io"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/internal/util/drain"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// These are a shell's exit codes for a command that does not start.
const (
	exitCannotExecute = 126
	exitNotFound      = 127
)

// inputQueueLength is the number of the client's messages that may wait for a command to read them.
const inputQueueLength = 64

type execStream = grpc.BidiStreamingServer[pb.ExecRequest, pb.ExecResponse]

func (s *localServer) Exec(stream execStream) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	start := first.GetStart()
	if start == nil {
		return badRequest(errors.New("the first message of an exec says what to start"))
	}
	if start.GetDetach() {
		return s.execDetached(stream, start)
	}
	return s.exec(stream, start)
}

// exec runs a command in a sandbox. Docker's API first stores the command with PrepareExec. start.Prepared is then its
// id in the table d.execs, where other calls read its state and resize its terminal.
func (s *localServer) exec(stream execStream, start *pb.ExecStart) error {
	result := &pb.ExecExit{Code: exitCannotExecute} // unless it starts
	if start.GetPrepared() != "" {
		if err := s.d.execs.checkOwn(stream.Context(), start.GetPrepared()); err != nil {
			return err
		}
		if err := s.d.execs.markRunning(start.GetPrepared()); err != nil {
			return err
		}
		defer s.d.execs.markExited(start.GetPrepared(), result)
	}
	a, sb, err := s.findRunningSandbox(stream.Context(), start.GetRef())
	if err != nil {
		return err
	}
	files, err := openStdio(start)
	if err != nil {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	defer files.close()
	x := executor.Exec{
		Command: start.GetCommand(), Env: start.GetEnv(), Dir: start.GetDir(), User: start.GetUser(), TTY: start.GetTty(),
		Stdin: files.commandEnds[0], Stdout: files.commandEnds[1], Stderr: files.commandEnds[2],
	}
	p, err := a.Exec(sb.ID, x)
	files.closeCommandEnds()
	switch {
	case errors.Is(err, executor.ErrNotFound):
		result.Code = exitNotFound
		fallthrough
	case errors.Is(err, executor.ErrNotExecutable):
		result.Err = err.Error()
		return sendExit(stream, result)
	case err != nil:
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	s.d.execs.setResizeFunc(start.GetPrepared(), func(size *pb.WindowSize) {
		files.resize(size)
		p.Resized()
	})
	result.Code = files.serve(stream, p)
	return sendExit(stream, result)
}

// findRunningSandbox returns the agent and the sandbox ref, if commands can run in that sandbox.
func (s *localServer) findRunningSandbox(ctx context.Context, ref string,
) (a *agent.Agent, sb model.Sandbox, err error) {
	if a, err = s.d.awaitAgent(ctx); err != nil {
		return nil, sb, err
	}
	if err := s.checkNotAdopted(ref); err != nil {
		return nil, sb, err
	}
	if sb, err = s.findSandboxToEnter(ctx, a, ref); err == nil && sb.State != model.SandboxRunning {
		err = notRunningError(sb)
	}
	return a, sb, err
}

// serve connects the stream with the process until either of them ends. It returns the exit status.
func (s *stdio) serve(stream execStream, p executor.Process) int32 {
	sendHeaders(stream)
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	go func() { // ends with the stream, because Recv then fails
		if err := s.handleClientMessages(stream, p); err != nil {
			cancel()
		}
	}()
	go s.writeInput(ctx) // ends with ctx; close unblocks a Write
	outputSent := s.sendOutput(stream)
	code := p.Wait(ctx)
	for _, r := range s.output {
		r.End(outputDrainTimeout) // read the rest of the output, and then stop
	}
	outputSent.Wait()
	return int32(code)
}

func sendExit(stream execStream, result *pb.ExecExit) error {
	if err := stream.Context().Err(); err != nil {
		return err
	}
	return stream.Send(&pb.ExecResponse{Message: &pb.ExecResponse_Exit{Exit: result}})
}

// stdio has both ends of a command's standard files.
type stdio struct {
	tty         bool
	commandEnds [3]*os.File     // the command's standard input, output and error
	terminal    *os.File        // with tty, the terminal to resize
	input       *os.File        // for the command's standard input; nil: it has none
	sendEOF     func() error    // ends the standard input if closing input is not enough, or nil
	hangUp      func()          // ends a console, or nil: see endsConsole
	inputQueue  chan []byte     // queue for input, so that signals arrive even if the command does not read
	hasExited   func() bool     // reports whether the command has ended, or nil
	output      []*drain.Reader // standard output, and standard error unless both are one terminal
}

func openStdio(start *pb.ExecStart) (s *stdio, err error) {
	s = &stdio{tty: start.GetTty(), inputQueue: make(chan []byte, inputQueueLength)}
	defer func() {
		if err != nil {
			s.closeCommandEnds()
			s.close()
		}
	}()
	if s.tty {
		master, tty, err := process.OpenTerminal()
		if err != nil {
			return s, err
		}
		s.commandEnds = [3]*os.File{tty, tty, tty}
		s.output, s.terminal = []*drain.Reader{{File: master}}, master
		if start.GetInteractive() {
			s.input = master
		}
		s.resize(start.GetSize())
		return s, nil
	}
	if !start.GetInteractive() {
		if s.commandEnds[0], err = os.Open(os.DevNull); err != nil {
			return s, err
		}
	} else if s.commandEnds[0], s.input, err = os.Pipe(); err != nil {
		return s, err
	}
	return s, s.openOutput()
}

func (s *stdio) openOutput() error {
	for i := 1; i < 3; i++ {
		r, w, err := os.Pipe()
		if err != nil {
			return err
		}
		s.commandEnds[i], s.output = w, append(s.output, &drain.Reader{File: r})
	}
	return nil
}

func (s *stdio) resize(w *pb.WindowSize) {
	if s.terminal != nil && w.GetRows() != 0 {
		// This fails if the command has ended.
		_ = process.ResizeTerminal(s.terminal, uint16(w.GetRows()), uint16(w.GetColumns()))
	}
}

func (s *stdio) closeCommandEnds() {
	for _, f := range s.commandEnds {
		if f != nil {
			f.Close()
		}
	}
}

func (s *stdio) close() {
	for _, f := range []*os.File{s.input, s.terminal} {
		if f != nil {
			f.Close()
		}
	}
	for _, r := range s.output {
		r.File.Close()
	}
}

// handleClientMessages handles the client's messages. It returns nil after the last one, or an error if the client has
// disconnected.
func (s *stdio) handleClientMessages(stream execStream, p executor.Process) error {
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if s.hangUp != nil && endsConsole(m) {
			s.hangUp()
			continue
		}
		switch m := m.GetMessage().(type) {
		case *pb.ExecRequest_Stdin:
			s.queueInput(stream.Context(), m.Stdin)
		case *pb.ExecRequest_CloseStdin:
			s.queueInput(stream.Context(), nil)
		case *pb.ExecRequest_Resize:
			s.resize(m.Resize)
			p.Resized()
		case *pb.ExecRequest_Signal:
			_ = p.Signal(m.Signal) // fails if the process has ended
		}
	}
}

// endsConsole reports whether the client of a console has lost its own terminal, or is being killed. A console is a
// one-off job whose terminal that client types into: see attach.go. The daemon then ends the console instead of
// forwarding the signal. The command might ignore the signal, and the client would keep waiting for it.
func endsConsole(m *pb.ExecRequest) bool {
	return m.GetCloseStdin() || m.GetSignal() == "SIGHUP" || m.GetSignal() == "SIGTERM"
}

// queueInput adds input for the command. nil stands for the end of the input.
func (s *stdio) queueInput(ctx context.Context, b []byte) {
	select {
	case s.inputQueue <- b:
	case <-ctx.Done():
	}
}

// writeInput writes the queued input to the command until ctx ends. It ignores errors, because a command may stop
// reading.
func (s *stdio) writeInput(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-s.inputQueue:
			isEOF := b == nil
			switch {
			case s.input == nil: // the command has no input
			case isEOF && s.tty: // a terminal stays open
			case isEOF:
				s.input.Close()
				if s.sendEOF != nil {
					_ = s.sendEOF() // fails if the command has ended
				}
			default:
				_, _ = s.input.Write(b)
			}
		}
	}
}

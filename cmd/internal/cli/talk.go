package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sync/errgroup"
	"golang.org/x/term"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// execStream is the client side of Exec and Attach. Several goroutines may send.
type execStream struct {
	pb.Local_ExecClient
	mu    sync.Mutex
	heard atomic.Bool // a response has arrived, so the command has started
}

func (s *execStream) send(m *pb.ExecRequest) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Send(m)
}

// conversation is an Exec or Attach call that passes standard input, output and signals on.
type conversation struct {
	open       func(context.Context) (pb.Local_ExecClient, error)
	start      *pb.ExecStart
	detachable bool
	launch     func() error // starts the command after the daemon has accepted the call; may be nil
}

// notStarted is the error of a conversation whose command could not be launched.
type notStarted struct{ error }

// talk runs a conversation until the command ends. If the command has a terminal, this program's terminal is used.
func (a *app) talk(ctx context.Context, c conversation) (*pb.ExecExit, error) {
	// The command handles interrupts, so they must not end ctx.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	if c.start.GetTty() {
		restore, err := a.handOver(c.start)
		if err != nil {
			return nil, err
		}
		defer restore()
	}
	client, err := c.open(ctx)
	if err != nil {
		return nil, err
	}
	stream := &execStream{Local_ExecClient: client}
	stream.mu.Lock() // signals are sent after the start message
	stopSignals := forwardSignals(ctx, func(_ context.Context, name string) error {
		return stream.send(&pb.ExecRequest{Message: &pb.ExecRequest_Signal{Signal: name}})
	})
	err = client.Send(&pb.ExecRequest{Message: &pb.ExecRequest_Start{Start: c.start}})
	stream.mu.Unlock()
	defer stopSignals()
	if err != nil && !errors.Is(err, io.EOF) { // for io.EOF, Recv returns the reason
		return nil, err
	}
	if c.start.Size != nil {
		defer a.followSize(ctx, stream)()
	}
	if c.start.GetInteractive() {
		go func() { // returns when standard input ends, at the latest with the program
			if err := a.feed(stream, c.detachable); err != nil {
				cancel(err)
			}
		}()
	}
	var launching errgroup.Group
	if c.launch != nil {
		if accepted, _ := stream.Header(); accepted == nil {
			_, err := stream.Recv()
			return nil, notStarted{cmp.Or(context.Cause(ctx), err)}
		}
		launching.Go(func() error { // beside collect, because a command may write much before it is ready
			err := c.launch()
			if err != nil && !stream.heard.Load() {
				cancel(err)
			}
			return err
		})
	}
	exit, err := a.collect(stream)
	if !stream.heard.Load() {
		if err := launching.Wait(); err != nil {
			return nil, notStarted{err}
		}
	}
	return exit, cmp.Or(context.Cause(ctx), err)
}

// handOver sets the terminal to raw mode for the command. restore undoes this.
func (a *app) handOver(start *pb.ExecStart) (restore func(), err error) {
	f, ok := a.stdin.(*os.File)
	own := ok && term.IsTerminal(int(f.Fd()))
	switch {
	case !own && start.GetInteractive():
		return nil, errors.New("-t with -i needs a terminal, and standard input is not one: omit -t")
	case !own:
		return func() {}, nil
	}
	start.Size = windowSize(f)
	if !start.GetInteractive() {
		return func() {}, nil
	}
	state, err := term.MakeRaw(int(f.Fd()))
	if err != nil {
		return nil, fmt.Errorf("cannot use the terminal: %w", err)
	}
	return func() { term.Restore(int(f.Fd()), state) }, nil //nolint:errcheck // there is no way to handle a failure here
}

// collect copies the command's output until the command ends, and returns its exit status.
func (a *app) collect(stream *execStream) (*pb.ExecExit, error) {
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			err = errors.New("the daemon ended the session without the command's status: was it stopped? try again")
		}
		if err != nil && !stream.heard.Load() {
			return nil, err
		}
		if status.Code(err) == codes.Unavailable {
			err = errors.New("the connection to the daemon has ended; `swarmnet ps` shows whether the container is " +
				"still running")
		}
		stream.heard.Store(true)
		switch m := m.GetMessage().(type) {
		case *pb.ExecResponse_Stdout:
			_, err = a.stdout.Write(m.Stdout)
		case *pb.ExecResponse_Stderr:
			_, err = a.stderr.Write(m.Stderr)
		case *pb.ExecResponse_Exit:
			return m.Exit, nil
		}
		if err != nil {
			return nil, fmt.Errorf("the output is incomplete: %s", explain(err))
		}
	}
}

// exitOf converts the end of a command to the exit status of this program.
func exitOf(exit *pb.ExecExit) error {
	switch code := int(exit.GetCode()); {
	case exit.GetErr() != "" && code == 0:
		return errors.New(exit.GetErr())
	case exit.GetErr() != "":
		return exitError{errors.New(exit.GetErr()), code}
	case code != 0:
		return exitStatus(code)
	}
	return nil
}

// detachKeys detects Ctrl-P Ctrl-Q in the input.
type detachKeys struct {
	held bool // the last key was Ctrl-P, which is withheld until the next key
	seen atomic.Bool
}

// pass returns the part of the input that goes to the command.
func (k *detachKeys) pass(in []byte) []byte {
	const ctrlP, ctrlQ = 0x10, 0x11
	out := make([]byte, 0, len(in)+1)
	for _, b := range in {
		switch {
		case k.held && b == ctrlQ:
			k.seen.Store(true)
			return out
		case k.held:
			out = append(out, ctrlP)
		}
		k.held = b == ctrlP
		if !k.held {
			out = append(out, b)
		}
	}
	return out
}

// feed passes standard input on. It returns errDetached if Ctrl-P Ctrl-Q was typed.
func (a *app) feed(stream *execStream, detachable bool) error {
	var keys detachKeys
	buf, terminal := make([]byte, 32<<10), isTerminal(a.stdin)
	for {
		n, err := a.stdin.Read(buf)
		in := bytes.Clone(buf[:n])
		if detachable {
			in = keys.pass(in)
		}
		if len(in) > 0 && stream.send(&pb.ExecRequest{Message: &pb.ExecRequest_Stdin{Stdin: in}}) != nil {
			return nil
		}
		if keys.seen.Load() {
			return errDetached
		}
		// A terminal ends with EIO, and nohup gives a file that is not open for reading.
		if err != nil && err != io.EOF && !terminal && !errors.Is(err, syscall.EBADF) {
			return fmt.Errorf("the input is incomplete: %w", err)
		}
		if err != nil {
			stream.send(&pb.ExecRequest{Message: &pb.ExecRequest_CloseStdin{CloseStdin: true}}) //nolint:errcheck // the command has ended
			return nil
		}
	}
}

func windowSize(f *os.File) *pb.WindowSize {
	columns, rows, err := term.GetSize(int(screenOf(f).Fd()))
	if err != nil {
		return nil
	}
	return &pb.WindowSize{Rows: uint32(rows), Columns: uint32(columns)}
}

// followSize sends each change of the terminal's size to the command, until the returned function is called.
func (a *app) followSize(ctx context.Context, stream *execStream) func() {
	f, ok := a.stdin.(*os.File)
	if !ok {
		return func() {}
	}
	changes, stop := sizeChanges()
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for last := new(pb.WindowSize); ; {
			select {
			case <-ctx.Done():
				return
			case <-changes:
				if size := windowSize(f); size != nil && (size.Rows != last.Rows || size.Columns != last.Columns) {
					last = size
					stream.send(&pb.ExecRequest{Message: &pb.ExecRequest_Resize{Resize: size}}) //nolint:errcheck // the command has ended
				}
			}
		}
	}()
	return func() {
		stop()
		cancel()
		<-done
	}
}

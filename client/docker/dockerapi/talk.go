package dockerapi

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// talk connects a client with a process, by Attach or Exec.
type talk struct {
	output
	stream    pb.Local_ExecClient
	cancel    context.CancelFunc // ends the stream
	stdin     bool
	keepInput bool // the input of the process does not end with the client's
}

// openTalk returns when the daemon has accepted a start.
func openTalk(ctx context.Context, open func(context.Context, ...grpc.CallOption) (pb.Local_ExecClient, error),
	start *pb.ExecStart) (pb.Local_ExecClient, error) {
	stream, err := open(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&pb.ExecRequest{Message: &pb.ExecRequest_Start{Start: start}}) // accepted has the reason
	_, err = accepted[pb.ExecResponse](stream, nil)
	return stream, err
}

// run copies in both directions until the stream ends. On a terminal, the keys detach the client.
func (t talk) run(ctx context.Context, in io.Reader, keys []byte) {
	if !t.tty {
		keys = nil
	}
	go t.take(ctx, in, &keyWatch{keys: keys})
	t.copyOutput()
}

// copyOutput reads to the end of the stream, because the daemon has stored the exit status only then.
func (t talk) copyOutput() {
	for {
		m, err := t.stream.Recv()
		if err != nil {
			t.reportEnd(err)
			return
		}
		if why := m.GetExit().GetErr(); why != "" {
			if err := t.write(!t.tty, []byte(why+"\r\n")); err != nil {
				return
			}
		}
		if err := t.write(false, m.GetStdout()); err != nil {
			return
		}
		if err := t.write(true, m.GetStderr()); err != nil {
			return
		}
	}
}

// reportEnd tells a client that reads frames if the stream has broken. It then fails with this text.
func (t talk) reportEnd(err error) {
	if t.w != nil && !t.tty && err != io.EOF && status.Code(err) != codes.Canceled {
		_, _ = t.w.Write(frame(frameError, []byte("the output is incomplete: "+ops.Message(err))))
	}
}

// take passes the client's input on, and ends the stream when the client has gone.
func (t talk) take(ctx context.Context, in io.Reader, watch *keyWatch) {
	defer t.cancel()
	send := func(data []byte) {
		if t.stdin && len(data) > 0 {
			_ = t.stream.Send(&pb.ExecRequest{Message: &pb.ExecRequest_Stdin{Stdin: data}}) // it may have ended
		}
	}
	for buf := make([]byte, 32<<10); ; {
		n, err := in.Read(buf)
		data, detach := watch.scan(buf[:n])
		send(data)
		if detach || err != nil && err != io.EOF {
			return
		}
		if err != nil {
			break
		}
	}
	send(watch.held)
	if t.stdin && !t.keepInput {
		_ = t.stream.Send(&pb.ExecRequest{Message: &pb.ExecRequest_CloseStdin{CloseStdin: true}})
	}
	// A client that only reads has closed its half, too. An empty write to a unix socket fails if it has closed both.
	for tick := time.Tick(time.Second); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if _, err := t.w.Write(nil); err != nil {
			return
		}
	}
}

// keyWatch finds a sequence of keys in input.
type keyWatch struct {
	keys []byte
	held []byte // the last input, which is a beginning of keys
}

// scan returns the input that cannot belong to the keys, and reports whether they are complete.
func (w *keyWatch) scan(in []byte) (out []byte, found bool) {
	if len(w.keys) == 0 {
		return bytes.Clone(in), false
	}
	for _, b := range in {
		for w.held = append(w.held, b); !bytes.HasPrefix(w.keys, w.held); w.held = w.held[1:] {
			out = append(out, w.held[0])
		}
		if len(w.held) == len(w.keys) {
			return out, true
		}
	}
	return out, false
}

// detachKeys parses a list such as the default, ctrl-p,ctrl-q.
func detachKeys(text string) (keys []byte, err error) {
	for key := range strings.SplitSeq(cmp.Or(text, "ctrl-p,ctrl-q"), ",") {
		letter, control := strings.CutPrefix(key, "ctrl-")
		switch {
		case len(keys) == 64:
			return nil, invalid("invalid detach keys: more than 64")
		case len(key) == 1:
			keys = append(keys, key[0])
		case key == "DEL":
			keys = append(keys, 0x7f)
		case control && len(letter) == 1 && strings.Contains(`@abcdefghijklmnopqrstuvwxyz[\]^_`, letter):
			keys = append(keys, letter[0]&0x1f)
		default:
			return nil, invalid("invalid detach keys: %q is neither a character nor ctrl-LETTER", key)
		}
	}
	return keys, nil
}

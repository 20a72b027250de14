package daemon

import (
	"context"
	"io"

	"google.golang.org/grpc/metadata"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// execDetached returns when a command runs, or has failed to start.
func (s *localServer) execDetached(stream execStream, start *pb.ExecStart) error {
	detached := &detachedStream{ctx: context.WithoutCancel(stream.Context()), started: make(chan struct{})}
	ended := make(chan error, 1)
	go func() { ended <- s.exec(detached, start) }() // it ends at the latest with the container, or with this process
	select {
	case <-detached.started:
		sendHeaders(stream)
		return nil
	case err := <-ended:
		if err != nil {
			return err
		}
		return sendExit(stream, detached.exit)
	}
}

// detachedStream takes the place of the stream of a detached command.
type detachedStream struct {
	execStream // nil: exec calls only the methods below
	ctx        context.Context
	started    chan struct{}
	exit       *pb.ExecExit
}

func (c *detachedStream) Context() context.Context       { return c.ctx }
func (c *detachedStream) Recv() (*pb.ExecRequest, error) { return nil, io.EOF }

// SendHeader is called once by exec, when the command has started.
func (c *detachedStream) SendHeader(metadata.MD) error {
	close(c.started)
	return nil
}

func (c *detachedStream) Send(m *pb.ExecResponse) error {
	if m.GetExit() != nil {
		c.exit = m.GetExit()
	}
	return nil
}

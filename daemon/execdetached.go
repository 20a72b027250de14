package daemon

import (
	"context"
	"io"

	"google.golang.org/grpc/metadata"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// execDetached returns when a command runs, or has failed to start.
func (s *localServer) execDetached(stream execServer, start *pb.ExecStart) error {
	nobody := &noClient{ctx: context.WithoutCancel(stream.Context()), started: make(chan struct{})}
	ended := make(chan error, 1)
	go func() { ended <- s.exec(nobody, start) }() // with the container, or with this process
	select {
	case <-nobody.started:
		accept(stream)
		return nil
	case err := <-ended:
		if err != nil {
			return err
		}
		return exit(stream, nobody.exit)
	}
}

// noClient takes the place of the stream of a detached command.
type noClient struct {
	execServer // nil: exec calls only the methods below
	ctx        context.Context
	started    chan struct{}
	exit       *pb.ExecExit
}

func (c *noClient) Context() context.Context       { return c.ctx }
func (c *noClient) Recv() (*pb.ExecRequest, error) { return nil, io.EOF }

func (c *noClient) SendHeader(metadata.MD) error {
	close(c.started)
	return nil
}

func (c *noClient) Send(m *pb.ExecResponse) error {
	if m.GetExit() != nil {
		c.exit = m.GetExit()
	}
	return nil
}

package client

import (
	"context"
	"errors"
	"io"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Logs calls f for each line of output of a service's tasks, from all nodes, until the output ends, ctx ends or f
// returns an error. If output of a node is missing, f gets a line that has only the node and the error. If the manager
// fails, Logs returns the error: to go on, set the request's since.
func (c *Client) Logs(ctx context.Context, req *pb.ServiceLogsRequest, f func(*pb.ServiceLogLine) error) error {
	ctx, cancel := context.WithCancel(ctx) // ends the stream if f fails
	defer cancel()
	stream, err := c.ServiceLogs(ctx, req)
	for err == nil {
		var l *pb.ServiceLogLine
		l, err = stream.Recv()
		if err == nil {
			err = f(l)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

package client

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Watch calls f for each event that the request selects, until ctx ends, the request's end is reached or f returns an
// error. If a manager fails, Watch goes on with another one after the last event. The code of its error is OUT_OF_RANGE
// if events are missing, because the managers no longer keep them: then list the objects again.
func (c *Client) Watch(ctx context.Context, req *pb.EventsRequest, f func(*pb.Event) error) error {
	ctx, endStream := context.WithCancel(ctx)
	defer endStream()
	next := proto.CloneOf(req)
	if next.GetSince() == 0 && next.GetSinceTime() == nil { // from now on, even if the stream breaks before the first event
		now, err := c.ListNetworks(ctx, &pb.ListNetworksRequest{PageSize: 1})
		if err != nil {
			return err
		}
		next.Since = now.GetRevision()
	}
	const shortest = 100 * time.Millisecond
	for pause := shortest; ; pause = min(2*pause, time.Second) {
		stream, err := c.Events(ctx, next)
		for err == nil {
			var e *pb.Event
			if e, err = stream.Recv(); err != nil {
				break
			}
			pause = shortest
			if err := f(e); err != nil {
				return err
			}
			next.Since, next.Remaining, next.SinceTime = e.GetRevision(), e.GetRemaining(), nil
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case !c.isTemporary(err):
			return err
		}
		if !wake.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

package stack

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client/ops"
)

// pollsPerSecond limits the readings of all waits together, so that a large stack does not keep the managers busy.
const pollsPerSecond = 200

type throttledConn struct {
	grpc.ClientConnInterface
	limit *rate.Limiter
}

func (c throttledConn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	if err := c.limit.Wait(ctx); err != nil {
		return err
	}
	return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}

func throttled(c ops.Client) ops.Client {
	limit, dial := rate.NewLimiter(pollsPerSecond, pollsPerSecond), c.Dial
	c.Dial = func(ctx context.Context) (grpc.ClientConnInterface, error) {
		conn, err := dial(ctx)
		return throttledConn{conn, limit}, err
	}
	return c
}

// await waits until a service is done, and returns its last status.
func (d *deployment) await(ctx context.Context, s *service, c ops.Change, verify time.Duration) (string, error) {
	last := ""
	show := func(status string) {
		if quiet := s.old != nil && s.old.Status.Converged && s.old.SpecVersion == c.GetSpecVersion(); !quiet {
			d.Show(s.Spec.Name, status)
		}
	}
	err := d.poller.WaitForService(ctx, c, ops.Waiting{
		Verify: verify, Live: d.Live, Show: show, Note: func(line string) { d.Note(s.Spec.Name + ": " + line) },
		End: func(status string) {
			if last != "" {
				show(last)
			}
			last = status
		},
	})
	if err != nil {
		return "", errors.New(ops.Message(err))
	}
	return last, nil
}

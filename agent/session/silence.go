package session

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// missedHeartbeats is the number of a manager's heartbeats after which the agent turns to another manager. The others
// close the sessions of a hung manager after about 2 s, and replace their tasks 4 s later.
const missedHeartbeats = 3

// watchedClient notes when the manager has last sent something.
type watchedClient struct {
	client
	heard atomic.Pointer[time.Time]
}

func (c *watchedClient) Recv() (*pb.ManagerMessage, error) {
	defer func() { c.heard.Store(new(time.Now())) }()
	return c.client.Recv()
}

// silence returns the time since the manager has last sent something. The kernel knows that best, because a large
// message takes long on a slow line, and the agent may be busy with the last one.
func (s *Session) silence(c *watchedClient, since time.Time) time.Duration {
	if p, ok := peer.FromContext(c.Context()); ok && s.cfg.SinceData != nil {
		if d, known := s.cfg.SinceData(p.LocalAddr); known {
			return d
		}
	}
	if heard := c.heard.Load(); heard != nil {
		since = *heard
	}
	return time.Since(since)
}

// watchManager returns an error when a manager that has promised heartbeats falls silent, and nil when ctx ends.
func (s *Session) watchManager(ctx context.Context, c *watchedClient, w *pb.Welcome) error {
	period := w.GetManagerHeartbeatPeriod().AsDuration()
	if period <= 0 {
		return nil
	}
	patience := func() time.Duration {
		byLine := missedHeartbeats*w.GetHeartbeatPeriod().AsDuration() + roundtrip.Grace(s.roundTrip())
		return max(missedHeartbeats*period, byLine)
	}
	began := time.Now()
	deadline := lag.NewTimer(patience())
	defer deadline.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-deadline.C:
		}
		silence := s.silence(c, began)
		left := patience() + lag.Grace() - silence
		if left <= 0 {
			return fmt.Errorf("the manager has been silent for %v", silence.Round(time.Second))
		}
		deadline.Reset(max(left-lag.Grace(), time.Millisecond)) // the timer adds the grace
	}
}

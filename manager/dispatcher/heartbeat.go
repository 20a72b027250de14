package dispatcher

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// transmit sends a message to the agent. Any goroutine of the session may call it.
func (ss *session) transmit(m *pb.ManagerMessage) error {
	ss.sendMu.Lock()
	defer ss.sendMu.Unlock()
	return ss.stream.Send(m)
}

// sendHeartbeats sends the manager's heartbeats. The kernel of a hung daemon still
// acknowledges TCP segments, so only heartbeats show that the manager works. Their revision shows whether it still
// follows the leader.
//
// They have their own goroutine, because the session's main loop may be blocked even on a healthy manager. Only a few
// sessions may compute their assignments at once: see rounds.turns.
func (ss *session) sendHeartbeats(ctx context.Context) error {
	for wake.Sleep(ctx, ss.timeToNextHeartbeat()) {
		if ss.transmit(&pb.ManagerMessage{ConfirmedRevision: ss.confirmedRevision.Load()}) != nil {
			break // the stream is broken, and its receiving side ends the session with the reason
		}
	}
	return nil
}

// timeToNextHeartbeat returns at most one period. To save wake-ups, pulse.In shortens it to the last tick that all
// timers of the process share. That tick may be very near, so at least half a period remains.
func (ss *session) timeToNextHeartbeat() time.Duration {
	return max(pulse.In(ss.managerHeartbeatPeriod), ss.managerHeartbeatPeriod/2)
}

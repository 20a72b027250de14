package dispatcher

import (
	"context"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// transmit sends a message to the agent. Any goroutine of the session may call it.
func (ss *session) transmit(m *pb.ManagerMessage) error {
	ss.sending.Lock()
	defer ss.sending.Unlock()
	return ss.stream.Send(m)
}

// beat sends heartbeats, which older agents ignore. The kernel of a hung daemon still acknowledges everything, so only
// they show that the manager works. Their revision shows whether it still follows the leader. They have their own
// goroutine, because a session of a healthy manager may wait long for its turn.
func (ss *session) beat(ctx context.Context) error {
	for wake.Sleep(ctx, max(pulse.In(ss.beatPeriod), ss.beatPeriod/2)) {
		if ss.transmit(&pb.ManagerMessage{ConfirmedRevision: ss.confirmed.Load()}) != nil {
			break // the inbox has the reason
		}
	}
	return nil
}

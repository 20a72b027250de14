package dispatcher

import (
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// The leader publishes the cluster's tables by gossip, for nodes that have no session.

// These are pauses between two revisions of the tables. While all nodes have a session, none needs them, so changes are
// collected for longer.
const (
	minTablesPause     = 20 * time.Millisecond
	healthyTablesPause = time.Second
)

// TablesFeed computes the changes of the tables that the leader publishes by gossip. The zero value is ready to use,
// and its first delta is complete.
type TablesFeed struct{ feed Feed }

// Next returns the changes since the last call, if there are any, and the least time until the next call.
func (f *TablesFeed) Next(s *state.State) (d wire.Delta, changed bool, pause time.Duration) {
	d, changed = f.feed.Delta(s)
	if !changed {
		return d, false, minTablesPause // nothing was sent, so the next change may follow soon
	}
	for n := range s.Shared().Nodes() {
		if n.Status.State != model.NodeReady {
			// This node has no session, and may depend on the tables. They follow at the pace of the sessions, which slows with
			// the number of nodes and the size of the delta: see Cost.
			var cost Cost
			cost.Add(d, changed)
			return d, true, max(minTablesPause, cost.Pause(s.NodeCount()))
		}
	}
	return d, true, healthyTablesPause
}

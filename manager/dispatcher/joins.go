package dispatcher

import (
	"context"
	"reflect"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// A join is several changes, nodes often join together, and each round costs every node a pass. So a large cluster
// collects joins for one round. Any other change, such as a task for the new node, begins the round at once.
const (
	// collectFrom is the size of a cluster from which joins are collected.
	collectFrom = 16
	// The round begins if nothing has changed for quietPerNode times the number of nodes, at most mostQuiet.
	quietPerNode = 15 * time.Millisecond
	mostQuiet    = 1500 * time.Millisecond
	// mostQuiets limits the whole wait to so many of these periods.
	mostQuiets = 4
)

// collectJoins waits while only joins have happened since the state of the last round, and more may follow.
func collectJoins(ctx context.Context, b Backend, last *state.State) {
	if last.NodeCount() < collectFrom {
		return
	}
	quiet := min(quietPerNode*time.Duration(last.NodeCount()), mostQuiet)
	ctx, cancel := context.WithTimeout(ctx, mostQuiets*quiet)
	defer cancel()
	for {
		changed := b.Changed()
		if !onlyJoins(last, b.View()) {
			return
		}
		select {
		case <-changed:
		case <-time.After(quiet):
			return
		case <-ctx.Done():
			return
		}
	}
}

// onlyJoins reports whether a state has new nodes, and otherwise differs from an earlier one only by acknowledgements.
func onlyJoins(from, to *state.State) (joins bool) {
	refs, ok := to.Since(from.Mark())
	if !ok {
		return false
	}
	for _, r := range refs {
		if r.Kind != state.KindNode {
			return false
		}
		was, had := from.Node(swarmnet.NodeID(r.ID))
		is, _ := to.Node(swarmnet.NodeID(r.ID))
		was.Applied = is.Applied
		if had && !reflect.DeepEqual(&was, &is) {
			return false
		}
		joins = joins || !had
	}
	return joins
}

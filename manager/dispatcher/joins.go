package dispatcher

import (
	"context"
	"reflect"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A join is several changes, and nodes often join together. Each round of deltas (rounds.go) costs every node a
// reconciliation pass. So a large cluster collects joins for one round. Any other change, such as a task for the new
// node, begins the round at once.
const (
	// minNodesToCollectJoins is the size of a cluster from which joins are collected.
	minNodesToCollectJoins = 16
	// The round begins if nothing has changed for quietPeriodPerNode times the number of nodes, at most maxQuietPeriod.
	quietPeriodPerNode = 15 * time.Millisecond
	maxQuietPeriod     = 1500 * time.Millisecond
	// waitLimitInPeriods limits the whole wait to so many of these periods.
	waitLimitInPeriods = 4
)

// collectJoins waits while only joins have happened since the state of the last round, and more may follow.
func collectJoins(ctx context.Context, b Backend, last *state.State) {
	if last.NodeCount() < minNodesToCollectJoins {
		return
	}
	quiet := min(quietPeriodPerNode*time.Duration(last.NodeCount()), maxQuietPeriod)
	ctx, cancel := context.WithTimeout(ctx, waitLimitInPeriods*quiet)
	defer cancel()
	for {
		changed := b.Changed()
		if !hasOnlyJoins(last, b.View()) {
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

// hasOnlyJoins reports whether a state has new nodes, and otherwise differs from an earlier one only by
// acknowledgements.
func hasOnlyJoins(from, to *state.State) (joins bool) {
	refs, ok := to.Since(from.Mark())
	if !ok {
		return false
	}
	for _, r := range refs {
		if r.Kind != state.KindNode {
			return false
		}
		before, had := from.Node(model.NodeID(r.ID))
		after, _ := to.Node(model.NodeID(r.ID))
		before.Applied = after.Applied
		if had && !reflect.DeepEqual(&before, &after) {
			return false
		}
		joins = joins || !had
	}
	return joins
}

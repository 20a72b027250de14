package state

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// DrainFor bounds the wait for ready nodes that do not acknowledge a revision. A task that is to stop, or a new
	// task that is to replace another, waits for them.
	DrainFor = 10 * time.Second
	// AwayFor is how long such a wait still includes a node after its session has ended. Its daemon may only be
	// restarting, and meanwhile its data path keeps sending connections to the old backends.
	AwayFor = 5 * time.Second
)

// Silent returns the nodes that have not acknowledged a revision, ordered by name. Their load balancers may still use
// the backends from before it. Only nodes that have a session, or had one less than AwayFor ago, count. absentFor
// reports whether a node has been without a session for a given time.
func (s *State) Silent(revision uint64, absentFor func(model.Node, time.Duration) bool) []model.Node {
	var out []model.Node
	for n := range s.nodesByApplied(model.NodeDisconnected) {
		if !absentFor(*n, AwayFor) && n.Applied < revision {
			out = append(out, *n)
		}
	}
	for n := range s.nodesByApplied(model.NodeReady) {
		if n.Applied >= revision {
			break
		}
		out = append(out, *n)
	}
	slices.SortFunc(out, func(a, b model.Node) int {
		return cmp.Or(cmp.Compare(a.Name(), b.Name()), cmp.Compare(a.ID, b.ID))
	})
	return out
}

// Acknowledged returns the highest revision that all nodes have acknowledged, so that Silent returns none. Its cost
// depends only on the number of disconnected nodes.
func (s *State) Acknowledged(absentFor func(model.Node, time.Duration) bool) uint64 {
	least := uint64(math.MaxUint64)
	for n := range s.nodesByApplied(model.NodeReady) {
		least = n.Applied
		break
	}
	for n := range s.nodesByApplied(model.NodeDisconnected) {
		if !absentFor(*n, AwayFor) {
			least = min(least, n.Applied)
		}
	}
	return least
}

// nodesByApplied iterates over the ready or the disconnected nodes, those that lag most first.
func (s *State) nodesByApplied(st model.NodeState) iter.Seq[*model.Node] {
	return pointersByIndex(s, byNodeApplied, stateKey(st), &s.nodes)
}

package scheduler

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// cutOff is above the rank of every node that can be reached.
const cutOff = 1 << 24

// ranks returns the rank of each node for a service. A condition weighs less than failures, because the node may be the
// only one where the tasks work.
func (p *planner) ranks(s *swarmnet.Service, shunned []int) []int {
	ranks := make([]int, len(p.nodes))
	for i, n := range p.nodes {
		ranks[i] = 2 * shunned[i]
		if slices.ContainsFunc(n.Failures, swarmnet.PartFailure.IsCondition) {
			ranks[i]++
		}
		if s != nil && p.view.CutOff(n, s) {
			ranks[i] += cutOff
		}
	}
	return ranks
}

// Reachable returns the nodes that can take a task without data now, and are not cut off. The draft is not changed.
func Reachable(d *state.Draft, t *swarmnet.Task) (nodes []*swarmnet.Node) {
	p := newPlanner(d)
	g := p.group(t)
	suits := p.suitsSidecars(t)
	for _, i := range g.match {
		if g.rank[i] < cutOff && p.unfit(t, i) == nil && suits(i) {
			nodes = append(nodes, p.nodes[i])
		}
	}
	return nodes
}

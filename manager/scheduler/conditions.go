package scheduler

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// A condition is a fault that a node reports of itself, such as a full disk. It makes the node a worse choice for new
// tasks.

// cutOffRank is above the rank of every node that can be reached.
const cutOffRank = 1 << 24

// rankNodes returns the rank of each node for a service. Lower is better. A severe condition of a node weighs less than
// failures of the tasks, because the node may be the only one where they work. A mild condition does not change the
// rank: see chooseImpairedOrHealthy.
func (p *planner) rankNodes(s *model.Service, failureRank []int) []int {
	isSevere := func(f model.PartFailure) bool { return f.IsCondition() && !isMildCondition(f) }
	ranks := make([]int, len(p.nodes))
	for i, n := range p.nodes {
		ranks[i] = 2 * failureRank[i]
		if slices.ContainsFunc(n.Failures, isSevere) {
			ranks[i]++
		}
		if s != nil && p.view.CutOff(n, s) {
			ranks[i] += cutOffRank
		}
	}
	return ranks
}

// isMildCondition reports whether a failure is a condition under which most tasks still start: disk space is low, or
// the start of a task has hung.
func isMildCondition(f model.PartFailure) bool {
	diskOnlyLow := f.Part == model.PartDisk && !strings.Contains(f.Why, limits.FullDisk)
	return diskOnlyLow || f.Part == model.PartStarts
}

// hasMildCondition reports whether one of a node's failures is a mild condition.
func (p *planner) hasMildCondition(node int) bool {
	return slices.ContainsFunc(p.nodes[node].Failures, isMildCondition)
}

// chooseImpairedOrHealthy returns the better of two nodes, of which only the first has a mild condition. The healthy
// one wins, unless only it has a replica of the service already.
func (g *specGroup) chooseImpairedOrHealthy(impaired, healthy int) int {
	hasReplica := func(node int) bool { return g.load.counts[node] > 0 }
	if hasReplica(healthy) && !hasReplica(impaired) {
		return impaired
	}
	return healthy
}

// FitsElsewhere reports whether a successor of a task could get a node now. It is meant for a task on a drained node,
// which takes no successor. The draft is not changed.
func FitsElsewhere(d *state.Draft, t *model.Task) bool {
	next := *t
	next.ID, next.Node, next.Desired = "", "", model.DesireRunning
	if t.Spec.HasData() && !volumeplacement.In(d.View()).FailsOver(&next) {
		return false
	}
	return len(Reachable(d, &next)) > 0
}

// Reachable returns the nodes that can take a task now, and are not cut off. It ignores where the task's data is. The
// draft is not changed.
func Reachable(d *state.Draft, t *model.Task) (nodes []*model.Node) {
	p := newPlanner(d)
	g := p.specGroupOf(t)
	suits := p.suitsSidecars(t)
	for _, i := range g.matchingNodes {
		if g.rank[i] < cutOffRank && p.checkFit(t, i) == nil && suits(i) {
			nodes = append(nodes, p.nodes[i])
		}
	}
	return nodes
}

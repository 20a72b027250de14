package scheduler

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// Move is a task that a rebalance replaces, and the node that would get its successor now.
type Move struct {
	Task swarmnet.Task
	To   swarmnet.NodeID
}

// Rebalance returns the moves that spread the running tasks of some services as evenly as new ones. Tasks with data
// stay. The draft is not changed.
func Rebalance(d *state.Draft, services []swarmnet.ServiceID) (moves []Move) {
	p := newPlanner(d)
	movable := make([]*candidates, len(services))
	for i, id := range services {
		movable[i] = p.candidates(id)
	}
	// The moves within each service go first, because they also change the totals of the nodes.
	for _, totals := range []bool{false, true} {
		for found := true; found; {
			found = false
			for _, c := range movable {
				if m, ok := p.nextMove(c, totals); ok {
					moves, found = append(moves, m), true
				}
			}
		}
	}
	return moves
}

// candidates are the tasks of one service that may still move.
type candidates struct {
	on    map[swarmnet.NodeID][]swarmnet.Task
	group *group
}

func (p *planner) candidates(id swarmnet.ServiceID) *candidates {
	c := &candidates{on: map[swarmnet.NodeID][]swarmnet.Task{}}
	for t := range p.d.View().TasksByService(id) {
		runs := t.Wanted() && t.Status.State == swarmnet.TaskRunning && !p.d.View().Lost(t)
		if runs && t.Slot != 0 && !t.Spec.HasData() {
			c.on[t.Node] = append(c.on[t.Node], t)
			if c.group == nil {
				c.group = p.group(t)
			}
		}
	}
	return c
}

// nextMove takes a task from the fullest node for which a better one exists. If totals is set, a node is also better if
// it only has fewer tasks of other services.
func (p *planner) nextMove(c *candidates, totals bool) (Move, bool) {
	g := c.group
	from := slices.DeleteFunc(slices.Clone(p.nodes), func(n swarmnet.Node) bool { return len(c.on[n.ID]) == 0 })
	slices.SortFunc(from, func(a, b swarmnet.Node) int {
		if p.before(g, &a, &b) {
			return 1
		}
		return -1
	})
	for _, n := range from {
		tasks := c.on[n.ID]
		t := tasks[len(tasks)-1]
		g.load.Add(n.ID, -1)
		p.total[n.ID]--
		to, order := p.best(t, g), 0
		if to != nil {
			order = g.load.Compare(to.ID, n.ID)
		}
		if order < 0 || to != nil && order == 0 && totals && p.total[to.ID] < p.total[n.ID] {
			c.on[n.ID] = tasks[:len(tasks)-1]
			g.load.Add(to.ID, 1)
			p.total[to.ID]++
			p.reserve(t, to.ID)
			return Move{t, to.ID}, true
		}
		g.load.Add(n.ID, 1)
		p.total[n.ID]++
	}
	return Move{}, false
}

package scheduler

import (
	"maps"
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
	on    map[int][]*swarmnet.Task // by node
	group *group
}

func (p *planner) candidates(id swarmnet.ServiceID) *candidates {
	c := &candidates{on: map[int][]*swarmnet.Task{}}
	for t := range p.view.TasksByService(id) {
		node, member := p.numbers[t.Node]
		runs := member && t.Wanted() && t.Status.State == swarmnet.TaskRunning && !p.view.Lost(t)
		tied := t.Slot == 0 || t.Owner != "" || t.Spec.HasData() || SidecarHasData(p.view, id)
		if runs && !tied {
			c.on[node] = append(c.on[node], t)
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
	from := slices.SortedFunc(maps.Keys(c.on), func(a, b int) int {
		if p.lighter(g, a, b) {
			return 1
		}
		return -1
	})
	add := func(node, tasks int) {
		g.load.Add(p.nodes[node].ID, tasks)
		p.usage[node].Tasks += tasks
	}
	for _, n := range from {
		tasks := c.on[n]
		if len(tasks) == 0 {
			continue
		}
		t := tasks[len(tasks)-1]
		add(n, -1)
		to, order := p.best(t, g, p.suitsSidecars(t)), 0
		if to != noNode {
			order = g.load.compare(to, n)
		}
		if order < 0 || to != noNode && order == 0 && totals && p.usage[to].Tasks < p.usage[n].Tasks {
			c.on[n] = tasks[:len(tasks)-1]
			add(to, 1)
			p.usage[to].Reserved.NanoCPUs += t.Spec.Resources.Reservations.NanoCPUs
			p.usage[to].Reserved.MemoryBytes += t.Spec.Resources.Reservations.MemoryBytes
			return Move{*t, p.nodes[to].ID}, true
		}
		add(n, 1)
	}
	return Move{}, false
}

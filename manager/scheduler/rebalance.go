package scheduler

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Move is a task that a rebalance replaces, and the node that would get its successor now.
type Move struct {
	Task model.Task
	To   model.NodeID
}

// Rebalance returns the moves that spread the running tasks of some services as evenly as new ones. Tasks with data
// stay. The draft is not changed.
func Rebalance(d *state.Draft, services []model.ServiceID) (moves []Move) {
	p := newPlanner(d)
	movable := make([]*movableTasks, len(services))
	for i, id := range services {
		movable[i] = p.movableTasksOf(id)
	}
	// The first pass spreads each service by itself, which also changes the totals of the nodes. The second evens those
	// out.
	for _, compareTotals := range []bool{false, true} {
		for found := true; found; {
			found = false
			for _, c := range movable {
				if m, ok := p.nextMove(c, compareTotals); ok {
					moves, found = append(moves, m), true
				}
			}
		}
	}
	return moves
}

// movableTasks are the tasks of one service that may still move.
type movableTasks struct {
	byNode map[int][]*model.Task // by node number
	group  *specGroup
}

func (p *planner) movableTasksOf(id model.ServiceID) *movableTasks {
	c := &movableTasks{byNode: map[int][]*model.Task{}}
	for t := range p.view.TasksByService(id) {
		node, exists := p.nodeNumbers[t.Node]
		runs := exists && t.Wanted() && t.Status.State == model.TaskRunning && !p.view.Lost(t)
		tied := t.Slot == 0 || t.Owner != "" || t.Spec.HasData() || SidecarHasData(p.view, id) // slot 0 is global
		if runs && !tied {
			c.byNode[node] = append(c.byNode[node], t)
			if c.group == nil {
				c.group = p.specGroupOf(t)
			}
		}
	}
	return c
}

// nextMove takes a task from the fullest node for which a better one exists. If compareTotals is set, a node is also
// better if it only has fewer tasks of other services.
func (p *planner) nextMove(c *movableTasks, compareTotals bool) (Move, bool) {
	g := c.group
	fullestFirst := slices.SortedFunc(maps.Keys(c.byNode), func(a, b int) int {
		if p.hasLowerRankOrLoad(g, a, b) {
			return 1
		}
		return -1
	})
	addTasks := func(node, tasks int) {
		g.load.Add(p.nodes[node].ID, tasks)
		p.usage[node].Tasks += tasks
	}
	for _, from := range fullestFirst {
		tasks := c.byNode[from]
		if len(tasks) == 0 {
			continue
		}
		t := tasks[len(tasks)-1]
		addTasks(from, -1) // compare the nodes as if the task were new
		to := p.bestNode(t, g, p.suitsSidecars(t))
		if to != noNode && p.improvesSpread(g, from, to, compareTotals) {
			c.byNode[from] = tasks[:len(tasks)-1]
			addTasks(to, 1)
			p.usage[to].Reserved.NanoCPUs += t.Spec.Resources.Reservations.NanoCPUs
			p.usage[to].Reserved.MemoryBytes += t.Spec.Resources.Reservations.MemoryBytes
			return Move{*t, p.nodes[to].ID}, true
		}
		addTasks(from, 1)
	}
	return Move{}, false
}

// improvesSpread reports whether node to has fewer of a service's tasks than node from, by Load. If they have equally
// many and compareTotals is set, the tasks of all services decide.
func (p *planner) improvesSpread(g *specGroup, from, to int, compareTotals bool) bool {
	if order := g.load.compare(to, from); order != 0 {
		return order < 0
	}
	return compareTotals && p.usage[to].Tasks < p.usage[from].Tasks
}

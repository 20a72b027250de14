// Package scheduler assigns tasks to nodes. It is a pure planner: everything that it needs is in the state.
package scheduler

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// Run plans on a draft. If it cannot place a task, it records the reason in the task and tries again after the next
// change.
func Run(d *state.Draft) {
	var todo []swarmnet.TaskID
	for t := range d.View().WaitingTasks(swarmnet.TaskPending) {
		if t.Desired <= swarmnet.DesireRunning {
			todo = append(todo, t.ID)
		}
	}
	if len(todo) == 0 {
		return
	}
	p := newPlanner(d)
	// Tasks that have only one possible node go first, so that others do not take its room.
	todo = slices.DeleteFunc(todo, func(id swarmnet.TaskID) bool {
		t, _ := d.View().Task(id)
		return p.placeAtHome(t)
	})
	for _, id := range todo {
		if t, _ := d.View().Task(id); !d.Full() {
			p.place(t)
		}
	}
}

func newPlanner(d *state.Draft) *planner {
	p := &planner{d: d, groups: map[groupKey]*group{}, total: map[swarmnet.NodeID]int{}}
	p.reserved = map[swarmnet.NodeID]swarmnet.Resources{}
	for n := range d.View().Nodes() {
		p.nodes = append(p.nodes, n)
	}
	for t := range d.View().Tasks() {
		if t.Wanted() && t.Node != "" && !t.Standalone() {
			p.total[t.Node]++
		}
		if st := t.Status.State; st >= swarmnet.TaskAssigned && !st.Terminal() { // also while it stops
			p.reserve(t, t.Node)
		}
	}
	return p
}

type planner struct {
	d        *state.Draft
	nodes    []swarmnet.Node
	total    map[swarmnet.NodeID]int // tasks on each node
	groups   map[groupKey]*group
	reserved map[swarmnet.NodeID]swarmnet.Resources
}

// groupKey identifies tasks that fit the same nodes: those of one service with the same spec version.
type groupKey struct {
	service swarmnet.ServiceID
	version uint64
}

type group struct {
	match []swarmnet.Node // nodes that meet the constraints
	load  Load
	// homes counts the pinned slots whose data a node has, also those that have no task there now.
	homes map[swarmnet.NodeID]uint32
	// failures weighs the recent failures of such tasks on each node.
	failures map[swarmnet.NodeID]int
	stuck    string // the reason why the last task could not be placed; it still holds for the others
}

func (p *planner) group(t swarmnet.Task) *group {
	k := groupKey{t.Service, t.SpecVersion}
	if g := p.groups[k]; g != nil {
		return g
	}
	g := &group{load: NewLoad(t.Spec.Placement, p.nodes)}
	p.groups[k] = g
	matches := t.Spec.Placement.Matcher()
	for _, n := range p.nodes {
		if matches(n) {
			g.match = append(g.match, n)
		}
	}
	tasks := p.d.View().TasksByService(t.Service)
	g.failures = failures(tasks, t.SpecVersion, p.d.Now())
	if t.Spec.Pinned() {
		g.homes = map[swarmnet.NodeID]uint32{}
		for sl := range p.d.View().Slots(t.Service) {
			g.homes[sl.Node]++
			g.load.Add(sl.Node, 1)
		}
		return g
	}
	var slot []swarmnet.Task // its wanted tasks; a copy of all tasks could take more memory than the state
	for o := range tasks {
		if len(slot) > 0 && (o.Slot != slot[0].Slot || o.Slot == 0) {
			p.count(g, slot)
			slot = slot[:0]
		}
		if o.Wanted() {
			slot = append(slot, o)
		}
	}
	p.count(g, slot)
	return g
}

// count adds the tasks of one slot to the load of their nodes, unless a later one succeeds them.
func (p *planner) count(g *group, slot []swarmnet.Task) {
	for i, o := range slot {
		leaves := slices.ContainsFunc(slot[i+1:], func(t swarmnet.Task) bool { return t.Succeeds(o) })
		if o.Node != "" && !p.d.View().Lost(o) && !leaves {
			g.load.Add(o.Node, 1)
		}
	}
}

// place assigns a task to the zone and node with the fewest tasks of the same service. Among several, it takes the
// node with the fewest tasks in total. Nodes where such tasks fail come last.
func (p *planner) place(t swarmnet.Task) {
	g := p.group(t)
	if t.Node != "" {
		p.placeOn(t, t.Node)
		return
	}
	why := g.stuck
	if why == "" {
		if best := p.best(t, g); best != nil && p.assign(t, best.ID) {
			g.load.Add(best.ID, 1)
			if g.homes != nil {
				g.homes[best.ID]++
			}
			return
		}
		why = p.reason(t, g)
		g.stuck = why
	}
	p.d.Do(state.SetTaskMessage{Task: t.ID, Message: why})
}

// best returns the node for a task that may run anywhere, or nil.
func (p *planner) best(t swarmnet.Task, g *group) (best *swarmnet.Node) {
	for i := range g.match {
		if n := &g.match[i]; (best == nil || p.before(g, n, best)) && p.unfitAway(t, g, *n) == "" {
			best = n
		}
	}
	return best
}

func (p *planner) assign(t swarmnet.Task, node swarmnet.NodeID) bool {
	if p.d.Do(state.AssignTask{Task: t.ID, Node: node}).Err != nil {
		return false
	}
	p.reserve(t, node)
	if t.Node == "" {
		p.total[node]++
	}
	return true
}

func (p *planner) before(g *group, a, b *swarmnet.Node) bool {
	if x, y := g.failures[a.ID]/shunned, g.failures[b.ID]/shunned; x != y {
		return x < y
	}
	if c := g.load.Compare(a.ID, b.ID); c != 0 {
		return c < 0
	}
	if x, y := p.total[a.ID], p.total[b.ID]; x != y {
		return x < y
	}
	return a.Index < b.Index
}

// placeOn assigns a task of a global service to its node.
func (p *planner) placeOn(t swarmnet.Task, id swarmnet.NodeID) {
	n, ok := p.d.View().Node(id)
	why := "its node is gone"
	if ok {
		if why = p.unfit(t, n); why == "" {
			p.assign(t, id)
			return
		}
		why = "node " + n.Name() + ": " + why
	}
	p.d.Do(state.SetTaskMessage{Task: t.ID, Message: why})
}

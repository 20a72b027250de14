package scheduler

import (
	"slices"

	"github.com/swarmnet/swarmnet"
)

// placeAtHome assigns a task to the node with its slot's data, or lets it wait for that node. It returns false if the
// task may run anywhere.
func (p *planner) placeAtHome(t *swarmnet.Task) bool {
	if t.Slot == 0 || !t.Spec.HasData() {
		return false
	}
	slot, _ := p.d.View().Slot(t.Service, t.Slot)
	if slot.Node == "" {
		return false
	}
	g := p.group(t)
	i, member := p.numbers[slot.Node]
	n := &swarmnet.Node{ID: slot.Node}
	if member {
		n = p.nodes[i]
	}
	why, passing := "", false
	switch {
	case !member:
		why = "it was removed"
	case !slices.Contains(g.match, i):
		why = "it does not meet the constraints"
	default:
		why, passing = p.unfit(t, i), p.soonFit(t, n)
	}
	switch {
	case why == "":
		if p.assign(t, i) && g.homes == nil {
			g.load.Add(n.ID, 1)
		}
	case passing && n.Status.State == swarmnet.NodeReady || passing && !t.Spec.Pinned():
		p.explain(t, "waiting for node "+n.Name()+": "+why)
	case t.Spec.Pinned():
		p.explain(t, t.WaitsFor(n.Name(), why))
	default:
		return false
	}
	return true
}

// soonFit reports whether a node is only disconnected, or still has a task of the slot that holds ports or resources.
func (p *planner) soonFit(t *swarmnet.Task, n *swarmnet.Node) bool {
	switch {
	case n.Spec.Availability != swarmnet.AvailabilityActive || n.Status.Stopping == swarmnet.StopsHost:
		return false
	case n.Status.State != swarmnet.NodeReady:
		return n.Status.State == swarmnet.NodeDisconnected
	}
	for o := range p.view.TasksBeside(t) {
		if o.Node == n.ID && !o.Status.State.Terminal() {
			return true
		}
	}
	return false
}

// unfitAway is unfit for a node without the slot's data. The data of other slots counts against the limit for each
// node, because the task would otherwise start on it.
func (p *planner) unfitAway(t *swarmnet.Task, g *group, node int) string {
	why := p.unfit(t, node)
	if limit := t.Spec.Placement.MaxPerNode; why == "" && limit > 0 && g.homes[p.nodes[node].ID] >= limit {
		return "it has the data of as many slots as one node may have"
	}
	return why
}

package scheduler

import (
	"github.com/swarmnet/swarmnet/model"
)

// checkFit returns the reason why a node cannot take a task now. It does not check constraints.
func (p *planner) checkFit(t *model.Task, node int) error {
	n := p.nodes[node]
	if why := p.draft.View().CheckFit(*t, *n); why != nil {
		return why
	}
	if why := p.bindsOf(t).Check(n.ID); why != nil {
		return why
	}
	if why := p.checkStandIns(t, n.ID); why != nil {
		return why
	}
	return p.checkRoom(node, t)
}

func addResources(a, b model.Resources) model.Resources {
	a.NanoCPUs += b.NanoCPUs
	a.MemoryBytes += b.MemoryBytes
	return a
}

// checkRoom returns an error if the reservations of some tasks do not fit on a node together. These are one task, or an
// owner followed by its sidecars.
func (p *planner) checkRoom(node int, tasks ...*model.Task) error {
	n := p.nodes[node]
	capacity := n.Description.Resources
	reserved := p.usage[node].Reserved
	isSidecar := tasks[0].Owner != ""
	// roomSetAside is for tasks that have no node yet: the sidecars of assigned owners or, in PlanBinds, new services.
	if !isSidecar { // a sidecar's own room is part of it
		reserved = addResources(reserved, p.roomSetAside[node])
	}
	var needed model.Resources
	for _, t := range tasks {
		needed = addResources(needed, t.Spec.Resources.Reservations)
		// A task that starts only after its predecessor has ended inherits that one's reservations.
		startsLater := t.Desired == model.DesireReady // it is prepared now, and started later
		inherits := t.Spec.Resources.Reservations != model.Resources{} && startsLater
		if !inherits {
			continue
		}
		for o := range p.view.TasksBeside(t) { // the tasks of its slot
			holdsRoom := o.Node == n.ID && o.Status.State >= model.TaskAssigned && !o.Status.State.Terminal()
			if holdsRoom && t.Succeeds(*o) { // t is the successor of o, and starts when that has ended
				reserved.NanoCPUs -= o.Spec.Resources.Reservations.NanoCPUs
				reserved.MemoryBytes -= o.Spec.Resources.Reservations.MemoryBytes
			}
		}
	}
	switch {
	case needed.NanoCPUs > 0 && reserved.NanoCPUs+needed.NanoCPUs > capacity.NanoCPUs:
		return model.CauseNoCPU.Errorf("too little CPU left to reserve %g CPUs", float64(needed.NanoCPUs)/1e9)
	case needed.MemoryBytes > 0 && reserved.MemoryBytes+needed.MemoryBytes > capacity.MemoryBytes:
		return model.CauseNoMemory.Errorf("too little memory left to reserve %d MiB", (needed.MemoryBytes-1)>>20+1)
	}
	return nil
}

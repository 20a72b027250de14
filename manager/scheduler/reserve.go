package scheduler

import "github.com/swarmnet/swarmnet"

// unfit returns the reason why a node cannot take a task now. It does not check constraints.
func (p *planner) unfit(t *swarmnet.Task, node int) error {
	n := p.nodes[node]
	if why := p.d.View().CheckFit(*t, *n); why != nil {
		return why
	}
	if p.ignoresExclusive(t, n) {
		return swarmnet.CauseOldNode.Errorf("its swarmnet is too old for an exclusive volume")
	}
	return p.checkRoom(node, t)
}

func sum(a, b swarmnet.Resources) swarmnet.Resources {
	a.NanoCPUs += b.NanoCPUs
	a.MemoryBytes += b.MemoryBytes
	return a
}

// checkRoom returns an error if the reservations of some tasks do not fit on a node together.
func (p *planner) checkRoom(node int, tasks ...*swarmnet.Task) error {
	n := p.nodes[node]
	has := n.Description.Resources
	reserved := p.usage[node].Reserved
	if tasks[0].Owner == "" {
		reserved = sum(reserved, p.promised[node])
	}
	var wants swarmnet.Resources
	for _, t := range tasks {
		wants = sum(wants, t.Spec.Resources.Reservations)
		inherits := t.Spec.Resources.Reservations != swarmnet.Resources{} && t.Desired == swarmnet.DesireReady
		if !inherits || !p.d.View().Prepares(*n) {
			continue
		}
		for o := range p.view.TasksBeside(t) {
			if st := o.Status.State; o.Node == n.ID && t.Succeeds(*o) && st >= swarmnet.TaskAssigned && !st.Terminal() {
				reserved.NanoCPUs -= o.Spec.Resources.Reservations.NanoCPUs
				reserved.MemoryBytes -= o.Spec.Resources.Reservations.MemoryBytes
			}
		}
	}
	switch {
	case wants.NanoCPUs > 0 && reserved.NanoCPUs+wants.NanoCPUs > has.NanoCPUs:
		return swarmnet.CauseNoCPU.Errorf("it has too little CPU left to reserve")
	case wants.MemoryBytes > 0 && reserved.MemoryBytes+wants.MemoryBytes > has.MemoryBytes:
		return swarmnet.CauseNoMemory.Errorf("it has too little memory left to reserve")
	}
	return nil
}

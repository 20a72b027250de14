package allocator

import (
	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/model"
)

// In a full network, a successor waits until the address of its predecessor is free and has rested. Other tasks, virtual
// IPs and nodes may have waited longer. If one of them took that address, a slot that has worked would stay down. So
// they leave one address for each successor that waits.

// successors has the tasks that wait for addresses, and follow a task that had a node.
type successors struct {
	networks map[model.TaskID][]model.NetworkAttachment
	count    map[model.NetworkID]int
}

// isKeptForSuccessors reports whether successors need all free addresses of a network. t is the task that asks, or nil.
func (p *planner) isKeptForSuccessors(n model.Network, t *model.Task) bool {
	if p.successors == nil {
		p.successors = p.findSuccessors()
	}
	if isSuccessor := t != nil && p.successors.networks[t.ID] != nil; isSuccessor {
		return false
	}
	// Either answer may change with any task. A task that passes here may still wait, for another of its networks.
	p.wait.On(agenda.Tasks)
	waiting := p.successors.count[n.ID]
	return waiting > 0 && p.d.View().Room(n).Free <= float64(waiting)
}

func (p *planner) findSuccessors() *successors {
	s := &successors{map[model.TaskID][]model.NetworkAttachment{}, map[model.NetworkID]int{}}
	hadNode := func(o *model.Task) bool { return o.Node != "" && o.Status.State >= model.TaskAssigned }
	add := func(t *model.Task) {
		v := p.view.Service(t.Service)
		// A slot that keeps its addresses needs no free ones.
		if v == nil || v.Spec.KeepsAddresses() || t.Desired > model.DesireRunning || !p.hasPredecessor(t, hadNode) {
			return
		}
		s.networks[t.ID], _ = p.attachments(t, v.Spec)
		for _, a := range s.networks[t.ID] {
			s.count[a.Network]++
		}
	}
	for id := range p.view.Waiting(model.TaskNew) {
		add(p.view.Task(id))
	}
	for id := range p.view.HeldBack() {
		if t := p.view.Task(id); p.view.AwaitsEndpoints(t) {
			add(t)
		}
	}
	return s
}

// remove records that a task has its addresses. s may be nil.
func (s *successors) remove(id model.TaskID) {
	if s == nil {
		return
	}
	for _, a := range s.networks[id] {
		s.count[a.Network]--
	}
	delete(s.networks, id)
}

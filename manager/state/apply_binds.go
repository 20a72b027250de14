package state

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
)

// inheritBinds gives a host's new id to the services that a deploy has constrained to its former one.
func (x *tx) inheritBinds(node, former swarmnet.NodeID) {
	for _, v := range slices.Collect(x.s.Services()) {
		x.rebind(v.ID, former, node)
	}
}

// rebind changes the node of a service that a deploy has constrained. This is no update, because a job must not run
// again, and a rollback must not return to the former node.
func (x *tx) rebind(id swarmnet.ServiceID, former, node swarmnet.NodeID) {
	v, _ := x.s.Service(id)
	if binds.Node(v.Spec) != former {
		return
	}
	moved := func(s *swarmnet.ServiceSpec) *swarmnet.ServiceSpec {
		if s == nil || binds.Node(*s) != former {
			return s
		}
		return new(binds.Moved(*s, node))
	}
	v.Previous = moved(v.Previous)
	v.Replaced = moved(v.Replaced)
	v.Spec = binds.Moved(v.Spec, node)
	put(x, v)
	for _, t := range slices.Collect(x.s.TasksByService(v.ID)) {
		t.Spec = binds.MovedTask(t.Spec, former, node)
		t.Spec = shared(t, v)
		put(x, t)
	}
}

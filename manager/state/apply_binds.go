package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// inheritBinds moves the services with bind mounts from a host's former node id to its new one. A deploy has
// constrained them to that node: see package binds.
func (x *tx) inheritBinds(node, former model.NodeID) {
	for _, v := range slices.Collect(x.s.Services()) {
		x.rebindService(v.ID, former, node)
	}
}

// rebindService changes a service's node constraint from former to node, if a deploy has added it. It edits the specs
// and tasks in place and starts no update, because a job must not run again, and a rollback must not return to the
// former node.
func (x *tx) rebindService(id model.ServiceID, former, node model.NodeID) {
	v, _ := x.s.Service(id)
	if binds.Node(v.Spec) != former {
		return
	}
	moved := func(s *model.ServiceSpec) *model.ServiceSpec {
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
		t.Spec = sharedSpec(t, v)
		put(x, t)
	}
}

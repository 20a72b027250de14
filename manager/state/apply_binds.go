package state

import (
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// Below model.DataLevel, deploys kept services with their bind mounts by constraints. This file maintains those for old
// log entries, and drops them when the level rises.

// dropDeployedPlacements takes out of the specs what deploys have added for bind mounts. It edits the specs and tasks in
// place, so that no task is replaced.
func (x *tx) dropDeployedPlacements() {
	for _, v := range slices.Collect(x.s.Services()) {
		was := v
		v.Spec = binds.WithoutPlacement(v.Spec)
		for _, earlier := range []**model.ServiceSpec{&v.Previous, &v.Replaced} {
			if *earlier != nil {
				*earlier = new(binds.WithoutPlacement(**earlier))
			}
		}
		if reflect.DeepEqual(v, was) {
			continue
		}
		put(x, v)
		for _, t := range slices.Collect(x.s.TasksByService(v.ID)) {
			ofTask := was.Spec
			if was.Previous != nil && reflect.DeepEqual(t.Spec, was.Previous.Task) {
				ofTask = *was.Previous
			}
			ofTask.Task = t.Spec
			waited := t.Pinned()
			t.Spec = binds.WithoutPlacement(ofTask).Task
			t.Spec = sharedSpec(t, v)
			t.Tied = t.Tied || (waited && !t.Spec.Pinned()) // until the orchestrator knows better
			put(x, t)
		}
		// A slot that last ran below model.LocalBindsLevel has no record of its bind mounts, and its node may be down.
		for _, sl := range slices.Collect(x.s.Slots(v.ID)) {
			if sl.Used && sl.LocalBinds == nil && was.Spec.Task.NodeLoss != v.Spec.Task.NodeLoss {
				sl.LocalBinds = writableBinds(v.Spec.Task)
				put(x, sl)
			}
		}
	}
}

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

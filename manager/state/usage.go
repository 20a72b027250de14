package state

import (
	"fmt"
	"maps"

	"github.com/swarmnet/swarmnet/model"
)

// Usage is the load that tasks put on a node.
type Usage struct {
	Tasks    int             // tasks of services that should run
	Reserved model.Resources // includes the reservations of tasks that are stopping
}

// Usage returns the usage of a node. It is cheap.
func (s *State) Usage(id model.NodeID) Usage {
	u, _ := s.usage.get(string(id))
	return u
}

// withTask returns the usage with a task added, or taken away if sign is -1.
func (u Usage) withTask(t *model.Task, sign int) Usage {
	if t.Wanted() && !t.Standalone() {
		u.Tasks += sign
	}
	if st := t.Status.State; st >= model.TaskAssigned && !st.Terminal() {
		u.Reserved.NanoCPUs += uint64(sign) * t.Spec.Resources.Reservations.NanoCPUs // -1 wraps around, and so subtracts
		u.Reserved.MemoryBytes += uint64(sign) * t.Spec.Resources.Reservations.MemoryBytes
	}
	return u
}

// syncUsage updates the usage of the nodes after a task was stored or removed.
func syncUsage(x *tx, old, next *item[model.Task]) {
	if old != nil && next != nil && old.v.Node == next.v.Node &&
		(Usage{}).withTask(&old.v, 1) == (Usage{}).withTask(&next.v, 1) {
		return
	}
	x.s.addUsage(old, -1)
	x.s.addUsage(next, 1)
}

// addUsage adds a task to the usage of its node, or takes it away if sign is -1.
func (s *State) addUsage(it *item[model.Task], sign int) {
	if it == nil || it.v.Node == "" {
		return
	}
	if u := s.Usage(it.v.Node).withTask(&it.v, sign); u == (Usage{}) {
		s.usage.delete(string(it.v.Node))
	} else {
		s.usage.set(string(it.v.Node), u)
	}
}

func (s *State) checkUsage() error {
	var rebuilt State
	for _, it := range s.tasks.all() {
		rebuilt.addUsage(it, 1)
	}
	if got, want := maps.Collect(s.usage.all()), maps.Collect(rebuilt.usage.all()); !maps.Equal(got, want) {
		return fmt.Errorf("the usage of the nodes is %v, %v is wanted", got, want)
	}
	return nil
}

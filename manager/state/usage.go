package state

import (
	"fmt"
	"maps"

	"github.com/swarmnet/swarmnet"
)

// Usage is what the tasks on a node take of it.
type Usage struct {
	Tasks    int                // of services, that should run
	Reserved swarmnet.Resources // also by tasks that are stopping
}

// Usage returns the usage of a node. It is cheap.
func (s *State) Usage(id swarmnet.NodeID) Usage {
	u, _ := s.usage.get(string(id))
	return u
}

// with returns the usage with a task added, or taken away if sign is -1.
func (u Usage) with(t *swarmnet.Task, sign int) Usage {
	if t.Wanted() && !t.Standalone() {
		u.Tasks += sign
	}
	if st := t.Status.State; st >= swarmnet.TaskAssigned && !st.Terminal() {
		u.Reserved.NanoCPUs += uint64(sign) * t.Spec.Resources.Reservations.NanoCPUs
		u.Reserved.MemoryBytes += uint64(sign) * t.Spec.Resources.Reservations.MemoryBytes
	}
	return u
}

// followUsage keeps the usage of the nodes right after a task was stored or removed.
func followUsage(x *tx, old, now *item[swarmnet.Task]) {
	if old != nil && now != nil && old.v.Node == now.v.Node && (Usage{}).with(&old.v, 1) == (Usage{}).with(&now.v, 1) {
		return
	}
	x.s.use(old, -1)
	x.s.use(now, 1)
}

func (s *State) use(it *item[swarmnet.Task], sign int) {
	if it == nil || it.v.Node == "" {
		return
	}
	if u := s.Usage(it.v.Node).with(&it.v, sign); u == (Usage{}) {
		s.usage.delete(string(it.v.Node))
	} else {
		s.usage.set(string(it.v.Node), u)
	}
}

func (s *State) checkUsage() error {
	var fresh State
	for _, it := range s.tasks.all() {
		fresh.use(it, 1)
	}
	if got, want := maps.Collect(s.usage.all()), maps.Collect(fresh.usage.all()); !maps.Equal(got, want) {
		return fmt.Errorf("the usage of the nodes is %v, %v is wanted", got, want)
	}
	return nil
}

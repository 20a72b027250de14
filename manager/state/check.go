package state

import (
	"fmt"
	"net/netip"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
)

// Check rebuilds all derived data from the objects and compares it with the data in the State. It returns the first
// difference, which is a bug. It takes time in proportion to the size of the State.
func (s *State) Check() error {
	want := [indexCount]map[string]string{}
	for i := range want {
		want[i] = map[string]string{}
	}
	var clash error
	collect := func(i int, k, v string) {
		if old, ok := want[i][k]; ok && old != v {
			clash = fmt.Errorf("index %d: %q stands for %q and for %q", i, k, old, v)
		}
		want[i][k] = v
	}
	for _, k := range storedKinds {
		k.emitAllEntries(s, collect)
	}
	if clash != nil {
		return clash
	}
	for i := range want {
		if err := compareTable(fmt.Sprintf("index %d", i), want[i], &s.index[i]); err != nil {
			return err
		}
	}
	if err := s.checkPools(); err != nil {
		return err
	}
	if err := s.checkFreed(); err != nil {
		return err
	}
	if err := s.checkAppliedEntries(); err != nil {
		return err
	}
	if err := s.checkUsage(); err != nil {
		return err
	}
	if err := s.checkServiceTasks(); err != nil {
		return err
	}
	return s.checkObjects()
}

func compareTable(what string, want map[string]string, t *table[string]) error {
	if len(want) != t.len() {
		return fmt.Errorf("%s has %d entries, %d are wanted", what, t.len(), len(want))
	}
	for k, v := range want {
		if got, ok := t.get(k); !ok || got != v {
			return fmt.Errorf("%s has %q (%t) at %q, %q is wanted", what, got, ok, k, v)
		}
	}
	return nil
}

// checkPools checks the pool of each subnet, and the queue of freed addresses that wait for reuse.
func (s *State) checkPools() error {
	pools, queued := 0, map[string]bool{}
	for n := range s.Networks() {
		for _, sub := range n.Subnets {
			pools++
			var want pool
			want.nextUnused = ipam.First(sub)
			for want.nextUnused.IsValid() && s.isHeldOrFreed(join(n.ID, addrKey(want.nextUnused))) {
				want.nextUnused = ipam.Next(sub, want.nextUnused)
			}
			for k, f := range s.freed.prefix(string(n.ID) + sep) {
				_, addr := splitHolderKey(k)
				if ipam.InRange(sub, keyAddr(addr)) {
					want.freedCount++
					queued[reuseKey(poolKey(n.ID, sub), addr, f.reusableAt)] = true
				}
			}
			for a := range s.Addresses(n.ID) {
				if ipam.InRange(sub, a) {
					want.heldCount++
				}
			}
			got, _ := s.pools.get(poolKey(n.ID, sub))
			if got != want {
				return fmt.Errorf("pool %s has %v, %v is wanted", sub.Prefix, got, want)
			}
		}
	}
	if s.pools.len() != pools || s.reuseQueue.len() != len(queued) {
		return fmt.Errorf("%d pools and %d freed addresses in order, %d and %d are wanted",
			s.pools.len(), s.reuseQueue.len(), pools, len(queued))
	}
	for k := range s.reuseQueue.all() {
		if !queued[k] {
			return fmt.Errorf("%q is in the order of freed addresses", k)
		}
	}
	return nil
}

// checkFreed checks that no freed address is held, and that heirs lists those with an heir. That is a slot which may
// have the address during its reuse delay.
func (s *State) checkFreed() error {
	heirs := 0
	for k, f := range s.freed.all() {
		if f.heir != "" {
			heirs++
			if !s.heirs.has(join(f.heir, k)) {
				return fmt.Errorf("address %s is not listed for its heir", lastAddr(k))
			}
		}
		if s.index[byHolder].has(k) {
			return fmt.Errorf("address %s rests and is held", lastAddr(k))
		}
	}
	if heirs != s.heirs.len() {
		return fmt.Errorf("%d addresses are listed for heirs, %d are wanted", s.heirs.len(), heirs)
	}
	return nil
}

// checkAppliedEntries checks the number of log entries whose results are kept.
func (s *State) checkAppliedEntries() error {
	if s.applied.len() != s.appliedOrder.len() || s.applied.len() > maxAppliedEntries {
		return fmt.Errorf("%d entries, %d in order", s.applied.len(), s.appliedOrder.len())
	}
	return nil
}

// checkObjects checks the invariants between objects.
func (s *State) checkObjects() error {
	for e := range s.Endpoints() {
		t, ok := s.Task(e.Task)
		switch {
		case !ok:
			return fmt.Errorf("%s is of no task", e)
		case t.Status.State.Terminal() && !t.Standalone(): // a sandbox keeps its endpoints, because it can run again
			return fmt.Errorf("%s is of %s, which has ended", e, t)
		case t.Status.State >= model.TaskAssigned && e.Node != t.Node:
			return fmt.Errorf("%s is on node %s, its task on %s", e, e.Node, t.Node)
		case e.Service != "" && e.Service != t.In(): // In is the task's service, or the one that it has joined
			return fmt.Errorf("%s is service %s's, its task %s is %q's", e, e.Service, t, t.In())
		}
		if err := s.checkAddrsUsable(e.Network, e.Addrs); err != nil {
			return fmt.Errorf("%s: %w", e, err)
		}
	}
	return nil
}

func (s *State) checkAddrsUsable(network model.NetworkID, addrs []netip.Prefix) error {
	for _, p := range addrs {
		sub, ok := s.subnetOf(string(network), p.Addr())
		if !ok || !ipam.Usable(sub, p.Addr()) {
			return fmt.Errorf("%s is no address of its network", p)
		}
	}
	return nil
}

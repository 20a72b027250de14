package state

import (
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A freed address has a reuse delay, so that packets that are still sent to it do not reach an unrelated task. This
// file has two exceptions.
//
// First, a task that keeps crashing would put one address after the other under delay, until its network has none left.
// But a client that still uses such an address wants to reach that slot anyway. And a network policy that still lists
// the address allows the same service as before. So the slot is the address's heir: a later task of it may have the
// address before the delay ends.
//
// Second, the address of a task that never had a node needs no delay. It was in no DNS record, load balancer or
// forwarding table.

// heirOf returns the name of a task's slot as an heir. For a global service, the name includes the node. If the slot
// holds addresses between its tasks, the byHolder index has the same string for it.
func heirOf(t *model.Task) string {
	heir := holderSlot + model.SlotID(t.Service, t.Slot)
	if t.Slot == 0 {
		heir += "." + string(t.Node)
	}
	return heir
}

// endTaskAndEditFreed calls endTask, and then edit for the record of each address that this has freed.
func (x *tx) endTaskAndEditFreed(t model.Task, edit func(model.NetworkID, *freedAddr)) {
	endpoints := x.s.endpointsOf(t.ID)
	x.endTask(t)
	for _, e := range endpoints {
		for _, p := range e.Addrs {
			key := join(e.Network, addrKey(p.Addr()))
			if f, ok := x.s.freed.get(key); ok {
				edit(e.Network, &f)
				x.removeFreed(key)
				x.addFreed(key, f)
			}
		}
	}
}

// endTaskWithHeir ends a task whose process has ended by itself. Its slot is the heir of its addresses.
func (x *tx) endTaskWithHeir(t model.Task) {
	x.endTaskAndEditFreed(t, func(_ model.NetworkID, f *freedAddr) { f.heir = heirOf(&t) })
}

// endUnplacedTask ends a task that never had a node. Its addresses get no reuse delay, unless nodes may know them
// anyway. That is so if an earlier task of the slot may have had them, or if their network has a policy, whose rules
// may list them.
func (x *tx) endUnplacedTask(t model.Task) {
	_, hasSlotRecord := x.s.Slot(t.Service, t.Slot)
	slotMayHaveHadAddrs := hasSlotRecord || x.s.heirs.hasPrefix(heirOf(&t)+sep)
	x.endTaskAndEditFreed(t, func(network model.NetworkID, f *freedAddr) {
		if !slotMayHaveHadAddrs && !x.s.hasPolicy(string(network)) {
			f.reusableAt = unixNano(x.m.At)
		}
	})
}

// InheritedAddr returns the oldest address under reuse delay that a new task may have because its slot is the heir, and
// the end of that delay. It skips static addresses of services, and subnets that are being added or removed. It returns
// nothing unless the slot has at least two such addresses.
func (s *State) InheritedAddr(t *model.Task, n model.NetworkID, is6 bool, now time.Time) (netip.Addr, time.Time) {
	var oldest freedAddr
	var addr netip.Addr
	count, heir := 0, heirOf(t)+sep
	for k := range s.heirs.prefix(heir + string(n) + sep) {
		f, _ := s.freed.get(k[len(heir):]) // after the heir comes the key of freed: network, address
		a := lastAddr(k)
		if s.isChosen(n, a) {
			continue
		}
		if sub, _ := s.subnetOf(string(n), a); sub.Open() && a.Is6() == is6 && f.reusableAt > unixNano(now) {
			count++
			if count == 1 || f.revision < oldest.revision {
				oldest, addr = f, a
			}
		}
	}
	// Nodes delete the conntrack entries of an address only if they see it disappear. If a task got the address of its
	// direct predecessor, they might see no gap. So the address that was freed last is never taken, and a crashing slot
	// alternates between two.
	if count < 2 {
		return netip.Addr{}, time.Time{}
	}
	return addr, time.Unix(0, oldest.reusableAt).UTC()
}

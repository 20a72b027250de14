package state

import (
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet"
)

// A freed address rests so that what is still sent to it does not reach a stranger. This file has the two cases in
// which that needs less than a rest for everybody.
//
// A task that crashes again and again would leave one address resting after the other, until its network has none. But
// whoever still knows such an address means that slot, and policies allow it as that service. So the slot is its heir,
// and may have it again at once.
//
// The address of a task that never had a node was in no name, balancer or forwarding table.

// heirOf names the slot of a task, or its service and node if that is global. It is also the holder of the addresses
// that the slot keeps.
func heirOf(t *swarmnet.Task) string {
	heir := holdSlot + swarmnet.SlotID(t.Service, t.Slot)
	if t.Slot == 0 {
		heir += "." + string(t.Node)
	}
	return heir
}

// endTaskWith is endTask, and changes the rest of each address that it frees.
func (x *tx) endTaskWith(t swarmnet.Task, change func(swarmnet.NetworkID, *freed)) {
	endpoints := x.s.endpointsOf(t.ID)
	x.endTask(t)
	for _, e := range endpoints {
		for _, p := range e.Addrs {
			key := join(e.Network, addrKey(p.Addr()))
			if f, ok := x.s.freed.get(key); ok {
				change(e.Network, &f)
				x.forget(key)
				x.remember(key, f)
			}
		}
	}
}

// endForSlot ends a task whose process has ended by itself. Its slot is the heir of its addresses.
func (x *tx) endForSlot(t swarmnet.Task) {
	x.endTaskWith(t, func(_ swarmnet.NetworkID, f *freed) { f.heir = heirOf(&t) })
}

// endUnplaced ends a task that never had a node. Its addresses rest all the same if an earlier task of the slot may
// have had them, or if a policy may allow them.
func (x *tx) endUnplaced(t swarmnet.Task) {
	_, known := x.s.Slot(t.Service, t.Slot)
	for range x.s.heirs.prefix(heirOf(&t) + sep) {
		known = true
	}
	x.endTaskWith(t, func(network swarmnet.NetworkID, f *freed) {
		if !known && !x.s.hasPolicy(string(network)) {
			f.due = unixNano(x.m.At)
		}
	})
}

// InheritedAddr returns a resting address that a new task may have because its slot is the heir, and the end of that
// rest. It is never the one that was freed last: nodes must see an address go, so that they forget its connections.
func (s *State) InheritedAddr(t *swarmnet.Task, n swarmnet.NetworkID, is6 bool, now time.Time) (netip.Addr, time.Time) {
	var oldest freed
	var addr netip.Addr
	count, heir := 0, heirOf(t)+sep
	for k := range s.heirs.prefix(heir + string(n) + sep) {
		f, _ := s.freed.get(k[len(heir):])
		a := keyAddr(k[len(k)-16:])
		if s.spared(n, a) {
			continue
		}
		if sub, _ := s.subnet(string(n), a); sub.Open() && a.Is6() == is6 && f.due > unixNano(now) {
			count++
			if count == 1 || f.revision < oldest.revision {
				oldest, addr = f, a
			}
		}
	}
	if count < 2 {
		return netip.Addr{}, time.Time{}
	}
	return addr, time.Unix(0, oldest.due).UTC()
}

package state

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A chosen address is a static address that a user names in the spec of a service with at most one replica. The spec
// reserves it for that service, its owner, even while no task holds it. Owner and holder can differ, because a task of
// the former owner may still be stopping.
//
// A slot can hold other addresses between two of its tasks, but never a chosen one. The service's only task may be in
// any slot.
//
// The addresses of the previous spec are not assigned automatically either, so that a rollback finds them free. But
// other services may choose them.

// These markers follow the address in a key of the byChosen index.
const (
	chosenInSpec     = "n"
	chosenInPrevious = "b"
)

// setAsideDelay is the time for which setAside keeps an address free.
const setAsideDelay = 10 * time.Minute

// chosenEntries emits the index entries for the chosen addresses of a service's current and previous spec.
func chosenEntries(v model.Service, out emitFunc) {
	add := func(spec *model.ServiceSpec, source string) {
		for _, att := range spec.Networks {
			for _, a := range att.ChosenAddrs {
				out(byChosen, join(att.Network, addrKey(a))+source+string(v.ID), string(v.ID))
			}
		}
	}
	add(&v.Spec, chosenInSpec)
	if v.Previous != nil {
		add(v.Previous, chosenInPrevious)
	}
}

// ChosenBy returns the service that has reserved an address.
func (s *State) ChosenBy(network model.NetworkID, a netip.Addr) (model.Service, bool) {
	for _, id := range s.index[byChosen].prefix(join(network, addrKey(a)) + chosenInSpec) {
		return s.Service(model.ServiceID(id))
	}
	return model.Service{}, false
}

// isChosen reports whether a current or previous spec has chosen an address. It must then not be assigned
// automatically.
func (s *State) isChosen(network model.NetworkID, a netip.Addr) bool {
	for range s.index[byChosen].prefix(join(network, addrKey(a))) {
		return true
	}
	return false
}

// isSlotOf reports whether a holder stands for a slot of a service.
func isSlotOf(holder string, service model.ServiceID) bool {
	return strings.HasPrefix(holder, holderSlot+string(service)+".")
}

// checkChosen refuses an address that a service cannot reserve.
func (x *tx) checkChosen(id model.ServiceID, n model.Network, a netip.Addr) *Rejection {
	owner, reserved := x.s.ChosenBy(n.ID, a)
	if reserved && owner.ID == id {
		return nil
	}
	if err := ipam.CheckChoice(n, a); err != nil {
		return invalid(err).field("networks")
	}
	var user string
	holder, held := x.s.index[byHolder].get(join(n.ID, addrKey(a)))
	switch {
	case reserved:
		user = "service " + owner.Spec.Name
	case held && !x.s.willRelease(holder, id, a):
		user = x.s.describeHolder(holder).String()
	case n.Spec.LAN: // a macvlan network shares its subnet with the nodes
		user = x.s.describeHostWith(a)
	}
	if user == "" {
		return nil
	}
	return reject(FailedPrecondition, "address %s of network %s is in use by %s: choose another", a, n.Spec.Name, user).
		because(wire.ReasonInUse).about(n)
}

// willRelease reports whether the holder of an address will give it up, so that the service claimant can wait for it.
// No service may have reserved the address.
func (s *State) willRelease(holder string, claimant model.ServiceID, a netip.Addr) bool {
	isRemoving := func(id model.ServiceID) bool {
		v, _ := s.Service(id)
		return v.Removing
	}
	switch h := s.describeHolder(holder); h.Why { // Why is the kind of the holder
	case "vip":
		return isRemoving(model.ServiceID(h.ID))
	case "slot":
		sl, _ := value(&s.slots, h.ID)
		return sl.Service == claimant || isRemoving(sl.Service)
	case "endpoint":
		t, _ := s.Task(model.TaskID(h.ID))
		chose := func(att model.NetworkAttachment) bool { return slices.Contains(att.ChosenAddrs, a) }
		// If the task has chosen the address although no service reserves it now, its spec is outdated, and it will be
		// replaced.
		fromOldSpec := slices.ContainsFunc(t.Networks, chose)
		return t.Service == claimant || isRemoving(t.Service) || fromOldSpec
	}
	return false
}

// slotMayKeep reports whether a slot of a service may hold an address between two tasks. The service must keep
// addresses, and still get one of that network and family automatically. No service may have reserved the address.
func (s *State) slotMayKeep(v model.Service, a model.SlotAddr) bool {
	automatic := func(att model.NetworkAttachment) bool {
		return att.Network == a.Network && !att.ChosenAddr(a.Addr.Addr().Is6()).IsValid()
	}
	_, reserved := s.ChosenBy(a.Network, a.Addr.Addr())
	return v.Spec.KeepsAddresses() && !reserved && slices.ContainsFunc(v.Spec.Networks, automatic)
}

// checkNoneChosen refuses the removal of a subnet in which a service has reserved an address.
func (x *tx) checkNoneChosen(n model.Network, subnet netip.Prefix) *Rejection {
	for v := range x.s.ServicesByNetwork(n.ID) {
		for _, att := range v.Spec.Networks {
			if !v.Removing && slices.ContainsFunc(att.ChosenAddrs, subnet.Contains) {
				return reject(FailedPrecondition, "service %s has chosen an address in subnet %s: change that first",
					v.Spec.Name, subnet).because(wire.ReasonInUse).about(v)
			}
		}
	}
	return nil
}

// setAside starts a reuse delay for addresses. Meanwhile only a service that chooses them can get them. The deploy of a
// stack asks for this first, so that no service gets an address that a later one of the stack chooses.
func (x *tx) setAside(n model.Network, addrs []netip.Addr) *Rejection {
	for _, a := range addrs {
		if err := ipam.CheckChoice(n, a); err != nil {
			return invalid(err)
		}
	}
	put(x, n) // it is unchanged, but planners and watchers only notice writes of objects
	x.delayReuse(n.ID, addrs, x.m.At.Add(setAsideDelay))
	return nil
}

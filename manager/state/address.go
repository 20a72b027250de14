package state

import (
	"iter"
	"maps"
	"math"
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
)

// An address is unused at first, then held by an object, and then freed. A freed address has a reuse delay, which
// messages and ClusterSpec.AddressRest call its rest. Four parts of the State track this:
//   - index[byHolder] has the held addresses, and freed the freed ones. A key of both is the network, sep and an
//     addrKey.
//   - pools has an entry for each subnet, under its poolKey.
//   - reuseQueue has the freed addresses of each pool, in the order in which their delays end.
//   - heirs lists freed addresses by their heir. That is the slot whose task had the address and ended by itself. It
//     need not wait for the delay: see reusedelay.go.
//
// A chosen address is a static one in a service's spec. It is never given out automatically: see chosenaddr.go.

// A holder is the object that has an address. The byHolder index stores it as one of these bytes, followed by its id.
const (
	holderEndpoint = "e"
	holderVIP      = "v"
	holderNode     = "n"
	holderSlot     = "s"
)

// maxFreed is the number of freed addresses in a pool above which the oldest is forgotten, once its reuse delay is
// over. A forgotten address is given out as if it had never been held.
const maxFreed = 4096

// freedAddr is the record of an address that used to be held.
type freedAddr struct {
	reusableAt int64  // Unix time in nanoseconds; the address may not be held again before
	revision   uint64 // of the state when it was freed; InheritedAddr orders addresses by it
	heir       string // the slot that may have it before reusableAt, or ""
}

// pool tracks the available addresses of a subnet.
type pool struct {
	// nextUnused is the lowest available address that is neither held nor remembered as freed. It is invalid if there is
	// none.
	nextUnused netip.Addr
	freedCount int // number of remembered freed addresses
	heldCount  int // number of held addresses within the subnet's range
}

// poolKey returns the key of a subnet in State.pools.
func poolKey[ID ~string](network ID, sub model.Subnet) string {
	return string(network) + sep + addrKey(sub.Prefix.Addr())
}

// reuseKey returns the key of a freed address in State.reuseQueue.
func reuseKey(pool, addr string, reusableAt int64) string {
	return pool + sep + be64(uint64(reusableAt)) + addr
}

// splitReuseKey returns the address of a reuseKey, and the end of its reuse delay.
func splitReuseKey(key string) (addr netip.Addr, reusableAt int64) {
	addrStart := len(key) - addrKeyLen
	return lastAddr(key), int64(fromBE64(key[addrStart-be64Len : addrStart]))
}

// splitHolderKey splits a key of the byHolder index or of State.freed into the network and the addrKey.
func splitHolderKey(key string) (network, addr string) {
	networkLen := len(key) - len(sep) - addrKeyLen
	if networkLen < 0 { // only while a damaged snapshot is read, before its hash is checked
		return "", addrKey(netip.IPv6Unspecified())
	}
	return key[:networkLen], key[networkLen+len(sep):]
}

func (s *State) subnetOf(network string, a netip.Addr) (model.Subnet, bool) {
	it, ok := s.networks.get(network)
	if !ok {
		return model.Subnet{}, false
	}
	return it.v.SubnetOf(a)
}

// syncPools opens the pools of a network's new subnets, and closes those of subnets that are gone.
func syncPools(x *tx, old, next *item[model.Network]) {
	var n model.Network
	if next != nil {
		n = next.v
	}
	for _, sub := range n.Subnets {
		if poolID := poolKey(n.ID, sub); !x.s.pools.has(poolID) {
			x.s.pools.set(poolID, pool{nextUnused: ipam.First(sub)})
		}
	}
	if old == nil {
		return
	}
	for _, sub := range old.v.Subnets {
		if _, stays := n.SubnetOf(sub.Prefix.Addr()); !stays {
			x.closePool(old.v.ID, sub)
		}
	}
}

func (x *tx) closePool(network model.NetworkID, sub model.Subnet) {
	poolID := poolKey(network, sub)
	x.s.pools.delete(poolID)
	for key, f := range maps.Collect(inSubnet(&x.s.freed, network, sub)) {
		_, addr := splitHolderKey(key)
		x.s.reuseQueue.delete(reuseKey(poolID, addr, f.reusableAt))
		x.removeFreed(key)
	}
}

// inSubnet iterates over the entries for the addresses of a subnet, in a table whose keys are network and address.
func inSubnet[V any](t *table[V], network model.NetworkID, sub model.Subnet) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for k, v := range t.from(poolKey(network, sub)) {
			if n, addr := splitHolderKey(k); n != string(network) || !sub.Prefix.Contains(keyAddr(addr)) || !yield(k, v) {
				return
			}
		}
	}
}

// addHeldCount changes the number of held addresses in the pool of an address.
func (x *tx) addHeldCount(key string, delta int) {
	network, addr := splitHolderKey(key)
	a := keyAddr(addr)
	if sub, ok := x.s.subnetOf(network, a); ok && ipam.InRange(sub, a) {
		poolID := poolKey(network, sub)
		p, _ := x.s.pools.get(poolID)
		p.heldCount += delta
		x.s.pools.set(poolID, p)
	}
}

// Room returns how many addresses of a network are held and free. It is cheap.
func (s *State) Room(n model.Network) ipam.Room {
	return ipam.RoomOf(n, func(sub model.Subnet) float64 {
		p, _ := s.pools.get(poolKey(n.ID, sub))
		return float64(p.heldCount)
	})
}

// markHeld takes an address that has just got a holder out of the freed and the unused ones.
func (x *tx) markHeld(key string) {
	x.removeFreed(key)
	network, addr := splitHolderKey(key)
	x.advanceNextUnused(network, keyAddr(addr))
}

// advanceNextUnused moves the nextUnused of a pool past the held and freed addresses, if it is a.
func (x *tx) advanceNextUnused(network string, a netip.Addr) {
	sub, _ := x.s.subnetOf(network, a)
	poolID := poolKey(network, sub)
	p, ok := x.s.pools.get(poolID)
	if !ok || p.nextUnused != a {
		return
	}
	for p.nextUnused.IsValid() && x.s.isHeldOrFreed(join(network, addrKey(p.nextUnused))) {
		p.nextUnused = ipam.Next(sub, p.nextUnused)
	}
	x.s.pools.set(poolID, p)
}

func (s *State) isHeldOrFreed(key string) bool { return s.index[byHolder].has(key) || s.freed.has(key) }

// markFreed marks an address as freed. It may be held again after ClusterSpec.AddressRest plus policyReuseDelay.
func (x *tx) markFreed(key string) {
	delay := x.s.cluster.v.Spec.AddressRest
	network, _ := splitHolderKey(key)
	delay += x.s.policyReuseDelay(network)
	x.addFreed(key, freedAddr{reusableAt: unixNano(x.m.At.Add(delay)), revision: x.s.revision})
}

// addFreed records a freed address, and queues it for reuse.
func (x *tx) addFreed(key string, f freedAddr) {
	network, addr := splitHolderKey(key)
	a := keyAddr(addr)
	sub, ok := x.s.subnetOf(network, a)
	poolID := poolKey(network, sub)
	p, hasPool := x.s.pools.get(poolID)
	if !ok || !hasPool {
		return
	}
	x.s.freed.set(key, f)
	x.s.hash += digestFreed(key, f)
	if f.heir != "" {
		x.s.heirs.set(join(f.heir, key), struct{}{})
	}
	if !ipam.InRange(sub, a) {
		return // it has a reuse delay, but is never given out automatically
	}
	x.s.reuseQueue.set(reuseKey(poolID, addr, f.reusableAt), struct{}{})
	p.freedCount++
	x.s.pools.set(poolID, p)
	x.advanceNextUnused(network, a)
	if p.freedCount > maxFreed {
		x.dropOldestFreed(network, poolID)
	}
}

// dropOldestFreed forgets the first address in the reuse queue of a pool, if its reuse delay is over. The address then
// counts as never held.
func (x *tx) dropOldestFreed(network, poolID string) {
	for queueKey := range x.s.reuseQueue.prefix(poolID + sep) {
		oldest, reusableAt := splitReuseKey(queueKey)
		if reusableAt > unixNano(x.m.At) {
			return
		}
		x.removeFreed(join(network, addrKey(oldest)))
		p, _ := x.s.pools.get(poolID)
		if !p.nextUnused.IsValid() || oldest.Less(p.nextUnused) {
			p.nextUnused = oldest
			x.s.pools.set(poolID, p)
		}
		return
	}
}

// removeFreed removes an address from the remembered freed addresses.
func (x *tx) removeFreed(key string) {
	f, ok := x.s.freed.get(key)
	if !ok {
		return
	}
	x.s.freed.delete(key)
	x.s.heirs.delete(join(f.heir, key))
	x.s.hash -= digestFreed(key, f)
	network, addr := splitHolderKey(key)
	sub, _ := x.s.subnetOf(network, keyAddr(addr))
	poolID := poolKey(network, sub)
	queueKey := reuseKey(poolID, addr, f.reusableAt)
	if _, queued := x.s.reuseQueue.get(queueKey); !queued {
		return
	}
	x.s.reuseQueue.delete(queueKey)
	if p, ok := x.s.pools.get(poolID); ok {
		p.freedCount--
		x.s.pools.set(poolID, p)
	}
}

func digestFreed(key string, f freedAddr) uint64 {
	return digest("freed", key, be64(uint64(f.reusableAt)), be64(f.revision)+f.heir)
}

// FreeAddr returns the next address to give out for an address family of a network. This is the lowest unused address
// of the first subnet that has one. If there is none, it is the address whose reuse delay has ended first. If no delay
// has ended, FreeAddr returns the time when one does, or a zero time if no address is left at all. It skips chosen
// addresses, and subnets that are being added or removed.
func (s *State) FreeAddr(network model.NetworkID, is6 bool, now time.Time) (addr netip.Addr, due time.Time) {
	n, _ := s.Network(network)
	for _, sub := range n.Subnets {
		if sub.Prefix.Addr().Is6() != is6 || !sub.Open() {
			continue
		}
		poolID := poolKey(network, sub)
		p, _ := s.pools.get(poolID)
		for a := p.nextUnused; a.IsValid(); a = ipam.Next(sub, a) {
			if !s.isChosen(network, a) && !s.isHeldOrFreed(join(network, addrKey(a))) {
				return a, time.Time{}
			}
		}
		for queueKey := range s.reuseQueue.prefix(poolID + sep) {
			a, reusableAt := splitReuseKey(queueKey)
			if s.isChosen(network, a) {
				continue
			}
			if !addr.IsValid() || reusableAt < unixNano(due) {
				addr, due = a, time.Unix(0, reusableAt).UTC()
			}
			break
		}
	}
	if !addr.IsValid() {
		return addr, due
	}
	// A disconnected node may still apply a policy for the former holder of the address.
	if staleUntil := s.stalePolicyUntil(network); staleUntil.After(due) {
		due = staleUntil
	}
	if due.After(now) {
		return netip.Addr{}, due
	}
	return addr, time.Time{}
}

// checkAddr returns a rejection if holder cannot get an address of a network now.
func (x *tx) checkAddr(n model.Network, a netip.Addr, holder string) *Rejection {
	if r := x.checkUnheld(n, a, holder); r != nil {
		return r
	}
	// A chosen address has no reuse delay, because FreeAddr never returns it: a user has asked for it.
	if x.s.isChosen(n.ID, a) {
		return nil
	}
	f, isFreed := x.s.freed.get(join(n.ID, addrKey(a)))
	inReuseDelay := isFreed && f.reusableAt > unixNano(x.m.At)
	isHeir := f.heir != "" && f.heir == holder
	if inReuseDelay && !isHeir {
		return reject(FailedPrecondition, "address %s of network %s rests until %s",
			a, n.Spec.Name, time.Unix(0, f.reusableAt).UTC().Format(time.RFC3339))
	}
	return nil
}

// checkUnheld is like checkAddr, but also accepts an address whose reuse delay is not over.
func (x *tx) checkUnheld(n model.Network, a netip.Addr, holder string) *Rejection {
	sub, ok := x.s.subnetOf(string(n.ID), a)
	if !ok {
		return reject(InvalidArgument, "address %s is outside the subnets of network %s", a, n.Spec.Name)
	}
	if why := ipam.Reserved(sub, a); why != "" {
		return reject(FailedPrecondition, "address %s of network %s is kept as its %s address", a, n.Spec.Name, why)
	}
	if v, chosen := x.s.ChosenBy(n.ID, a); chosen && !isSlotOf(holder, v.ID) {
		return reject(FailedPrecondition, "address %s of network %s is reserved for service %s",
			a, n.Spec.Name, v.Spec.Name)
	}
	key := join(n.ID, addrKey(a))
	if h, ok := x.s.index[byHolder].get(key); ok {
		if h == holder {
			return nil
		}
		return reject(FailedPrecondition, "address %s of network %s is held by %s", a, n.Spec.Name, x.s.describeHolder(h))
	}
	return nil
}

// unixNano returns t in nanoseconds since 1970, limited to the range of a non-negative int64.
func unixNano(t time.Time) int64 {
	switch {
	case t.Unix() < 0:
		return 0
	case t.Unix() >= math.MaxInt64/int64(time.Second):
		return math.MaxInt64
	}
	return t.UnixNano()
}

package state

import (
	"iter"
	"maps"
	"math"
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ipam"
)

// The first byte of a holder in the byHolder index.
const (
	holdEndpoint = "e"
	holdVIP      = "v"
	holdNode     = "n"
	holdSlot     = "s"
)

// maxFreed bounds the number of freed addresses that are remembered per pool. The address that was freed first is
// forgotten first. A forgotten address is given out as if it had never been held.
const maxFreed = 4096

// freed is an address that used to be held.
type freed struct {
	due      int64 // Unix time in nanoseconds; the address may not be held again before
	revision uint64
	heir     string // who may have it earlier, if anybody: see rest.go
}

// pool tracks the available addresses of a subnet.
type pool struct {
	// fresh is the lowest available address that is neither held nor remembered as freed. It is invalid if there is
	// none.
	fresh netip.Addr
	freed int // number of remembered freed addresses
	held  int // number of held addresses within the subnet's range
}

func poolKey[ID ~string](network ID, sub swarmnet.Subnet) string {
	return string(network) + sep + addrKey(sub.Prefix.Addr())
}

func queueKey(pool, addr string, due int64) string { return pool + sep + be64(uint64(due)) + addr }

// queued returns the address of a queueKey, and the end of its rest.
func queued(key string) (addr netip.Addr, due int64) {
	return keyAddr(key[len(key)-16:]), int64(fromBE64(key[len(key)-24 : len(key)-16]))
}

func splitHolderKey(k string) (network, addr string) {
	if len(k) < 17 { // from a damaged snapshot, which is refused only at its end
		return "", addrKey(netip.IPv6Unspecified())
	}
	return k[:len(k)-17], k[len(k)-16:]
}

func (s *State) subnet(network string, a netip.Addr) (swarmnet.Subnet, bool) {
	it, ok := s.networks.get(network)
	if !ok {
		return swarmnet.Subnet{}, false
	}
	return it.v.SubnetOf(a)
}

// followPools opens the pools of a network's new subnets, and closes those of subnets that are gone.
func followPools(x *tx, old, now *item[swarmnet.Network]) {
	var n swarmnet.Network
	if now != nil {
		n = now.v
	}
	for _, sub := range n.Subnets {
		if k := poolKey(n.ID, sub); !x.s.pools.has(k) {
			x.s.pools.set(k, pool{fresh: ipam.First(sub)})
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

func (x *tx) closePool(network swarmnet.NetworkID, sub swarmnet.Subnet) {
	k := poolKey(network, sub)
	x.s.pools.delete(k)
	for key, f := range maps.Collect(inSubnet(&x.s.freed, network, sub)) {
		_, addr := splitHolderKey(key)
		x.s.queue.delete(queueKey(k, addr, f.due))
		x.forget(key)
	}
}

// inSubnet iterates over the entries for the addresses of a subnet, in a table whose keys are network and address.
func inSubnet[V any](t *table[V], network swarmnet.NetworkID, sub swarmnet.Subnet) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for k, v := range t.from(poolKey(network, sub)) {
			if n, addr := splitHolderKey(k); n != string(network) || !sub.Prefix.Contains(keyAddr(addr)) || !yield(k, v) {
				return
			}
		}
	}
}

// count changes the number of held addresses in the pool of an address.
func (x *tx) count(key string, by int) {
	network, addr := splitHolderKey(key)
	a := keyAddr(addr)
	if sub, ok := x.s.subnet(network, a); ok && ipam.InRange(sub, a) {
		k := poolKey(network, sub)
		p, _ := x.s.pools.get(k)
		p.held += by
		x.s.pools.set(k, p)
	}
}

// Room returns how full a network is. It is cheap.
func (s *State) Room(n swarmnet.Network) ipam.Room {
	return ipam.RoomOf(n, func(sub swarmnet.Subnet) float64 {
		p, _ := s.pools.get(poolKey(n.ID, sub))
		return float64(p.held)
	})
}

// hold marks an address as held, so that it is not given out.
func (x *tx) hold(key string) {
	x.forget(key)
	network, addr := splitHolderKey(key)
	x.advance(network, keyAddr(addr))
}

// If a is the fresh address of its pool, advance moves fresh on to the next available address.
func (x *tx) advance(network string, a netip.Addr) {
	sub, _ := x.s.subnet(network, a)
	k := poolKey(network, sub)
	p, ok := x.s.pools.get(k)
	if !ok || p.fresh != a {
		return
	}
	for p.fresh.IsValid() && x.s.taken(join(network, addrKey(p.fresh))) {
		p.fresh = ipam.Next(sub, p.fresh)
	}
	x.s.pools.set(k, p)
}

func (s *State) taken(key string) bool { return s.index[byHolder].has(key) || s.freed.has(key) }

// release marks an address as freed. It may be held again after ClusterSpec.AddressRest and policyRest.
func (x *tx) release(key string) {
	rest := x.s.cluster.v.Spec.AddressRest
	network, _ := splitHolderKey(key)
	rest += x.s.policyRest(network)
	x.remember(key, freed{due: unixNano(x.m.At.Add(rest)), revision: x.s.revision})
}

func (x *tx) remember(key string, f freed) {
	network, addr := splitHolderKey(key)
	a := keyAddr(addr)
	sub, ok := x.s.subnet(network, a)
	k := poolKey(network, sub)
	p, open := x.s.pools.get(k)
	if !ok || !open {
		return
	}
	x.s.freed.set(key, f)
	x.s.hash += digestFreed(key, f)
	if f.heir != "" {
		x.s.heirs.set(join(f.heir, key), struct{}{})
	}
	if !ipam.InRange(sub, a) {
		return // it rests, but is never given out automatically
	}
	x.s.queue.set(queueKey(k, addr, f.due), struct{}{})
	p.freed++
	x.s.pools.set(k, p)
	x.advance(network, a)
	if p.freed <= maxFreed {
		return
	}
	for q := range x.s.queue.prefix(k + sep) {
		old, due := queued(q)
		if due > unixNano(x.m.At) {
			return
		}
		x.forget(join(network, addrKey(old)))
		p, _ = x.s.pools.get(k)
		if !p.fresh.IsValid() || old.Less(p.fresh) {
			p.fresh = old
			x.s.pools.set(k, p)
		}
		return
	}
}

// forget removes an address from the remembered freed addresses.
func (x *tx) forget(key string) {
	f, ok := x.s.freed.get(key)
	if !ok {
		return
	}
	x.s.freed.delete(key)
	x.s.heirs.delete(join(f.heir, key))
	x.s.hash -= digestFreed(key, f)
	network, addr := splitHolderKey(key)
	sub, _ := x.s.subnet(network, keyAddr(addr))
	k := poolKey(network, sub)
	q := queueKey(k, addr, f.due)
	if _, queued := x.s.queue.get(q); !queued {
		return
	}
	x.s.queue.delete(q)
	if p, ok := x.s.pools.get(k); ok {
		p.freed--
		x.s.pools.set(k, p)
	}
}

func digestFreed(key string, f freed) uint64 {
	return digest("freed", key, be64(uint64(f.due)), be64(f.revision)+f.heir)
}

// FreeAddr returns the next address to give out for an address family of a network. This is the lowest address that was
// never held, in the first open subnet that has one. If there is none, it is the address that was freed first, provided
// that its rest is over. Otherwise FreeAddr returns the time when that rest ends, or a zero time if no address is left
// at all. Chosen addresses are skipped.
func (s *State) FreeAddr(network swarmnet.NetworkID, is6 bool, now time.Time) (addr netip.Addr, due time.Time) {
	n, _ := s.Network(network)
	for _, sub := range n.Subnets {
		if sub.Prefix.Addr().Is6() != is6 || !sub.Open() {
			continue
		}
		k := poolKey(network, sub)
		p, _ := s.pools.get(k)
		for a := p.fresh; a.IsValid(); a = ipam.Next(sub, a) {
			if !s.spared(network, a) && !s.taken(join(network, addrKey(a))) {
				return a, time.Time{}
			}
		}
		for q := range s.queue.prefix(k + sep) {
			a, at := queued(q)
			if s.spared(network, a) {
				continue
			}
			if !addr.IsValid() || at < unixNano(due) {
				addr, due = a, time.Unix(0, at).UTC()
			}
			break
		}
	}
	if !addr.IsValid() {
		return addr, due
	}
	if awaited := s.policyAwaits(network); awaited.After(due) {
		due = awaited
	}
	if due.After(now) {
		return netip.Addr{}, due
	}
	return addr, time.Time{}
}

// checkAddr returns a rejection if holder cannot get an address of a network now.
func (x *tx) checkAddr(n swarmnet.Network, a netip.Addr, holder string) *Rejection {
	if r := x.checkUnheld(n, a, holder); r != nil {
		return r
	}
	if x.s.spared(n.ID, a) { // only a task that has chosen it asks for it
		return nil
	}
	f, ok := x.s.freed.get(join(n.ID, addrKey(a)))
	if inherits := f.heir != "" && f.heir == holder; ok && f.due > unixNano(x.m.At) && !inherits {
		return reject(FailedPrecondition, "address %s of network %s rests until %s", a, n.Spec.Name, time.Unix(0, f.due).UTC().Format(time.RFC3339))
	}
	return nil
}

// checkUnheld is like checkAddr, but also accepts an address that still rests.
func (x *tx) checkUnheld(n swarmnet.Network, a netip.Addr, holder string) *Rejection {
	sub, ok := x.s.subnet(string(n.ID), a)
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
		return reject(FailedPrecondition, "address %s of network %s is held by %s", a, n.Spec.Name, x.s.holding(h))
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

package state

import (
	"encoding/binary"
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
}

func poolKey(n swarmnet.NetworkID, is6 bool) string {
	if is6 {
		return join(n, "6")
	}
	return join(n, "4")
}

func queueKey(network, addr string, due int64) string {
	// All addresses have the same length, and 4 sorts before 6, so the keys of the two families do not mix.
	return poolKey(swarmnet.NetworkID(network), keyAddr(addr).Is6()) + sep + string(binary.BigEndian.AppendUint64(nil, uint64(due))) + addr
}

func splitHolderKey(k string) (network, addr string) { return k[:len(k)-17], k[len(k)-16:] }

func (s *State) subnet(network string, a netip.Addr) (swarmnet.Subnet, bool) {
	it, ok := s.networks.get(network)
	if !ok {
		return swarmnet.Subnet{}, false
	}
	for _, sub := range it.v.Subnets {
		if sub.Prefix.Contains(a) {
			return sub, true
		}
	}
	return swarmnet.Subnet{}, false
}

func (x *tx) openPools(n swarmnet.Network) {
	for _, sub := range n.Subnets {
		if k := poolKey(n.ID, sub.Prefix.Addr().Is6()); !x.s.pools.has(k) {
			x.s.pools.set(k, pool{fresh: ipam.First(sub)})
		}
	}
}

func (x *tx) closePools(n swarmnet.Network) {
	for _, is6 := range []bool{false, true} {
		x.s.pools.delete(poolKey(n.ID, is6))
	}
	var keys []string
	for k := range x.s.freed.prefix(string(n.ID) + sep) {
		keys = append(keys, k)
	}
	for _, k := range keys {
		x.forget(k)
	}
}

// hold marks an address as held, so that it is not given out.
func (x *tx) hold(key string) {
	x.forget(key)
	network, addr := splitHolderKey(key)
	x.advance(network, keyAddr(addr))
}

// If a is the fresh address of its pool, advance moves fresh on to the next available address.
func (x *tx) advance(network string, a netip.Addr) {
	k := poolKey(swarmnet.NetworkID(network), a.Is6())
	p, ok := x.s.pools.get(k)
	if !ok || p.fresh != a {
		return
	}
	sub, ok := x.s.subnet(network, a)
	if !ok {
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
	k := poolKey(swarmnet.NetworkID(network), a.Is6())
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
	x.s.queue.set(queueKey(network, addr, f.due), struct{}{})
	p.freed++
	x.s.pools.set(k, p)
	x.advance(network, a)
	if p.freed <= maxFreed {
		return
	}
	for q := range x.s.queue.prefix(k + sep) {
		old := q[len(q)-16:]
		if int64(binary.BigEndian.Uint64([]byte(q[len(q)-24:]))) > unixNano(x.m.At) {
			return
		}
		x.forget(join(network, old))
		p, _ = x.s.pools.get(k)
		if b := keyAddr(old); !p.fresh.IsValid() || b.Less(p.fresh) {
			p.fresh = b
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
	q := queueKey(network, addr, f.due)
	if _, queued := x.s.queue.get(q); !queued {
		return
	}
	x.s.queue.delete(q)
	k := poolKey(swarmnet.NetworkID(network), keyAddr(addr).Is6())
	if p, ok := x.s.pools.get(k); ok {
		p.freed--
		x.s.pools.set(k, p)
	}
}

func digestFreed(key string, f freed) uint64 {
	return digest("freed", key, be64(uint64(f.due)), be64(f.revision)+f.heir)
}

// FreeAddr returns the next address to give out for an address family of a network. This is the lowest address that was
// never held. If there is none, it is the address that was freed first, provided that its rest is over. Otherwise
// FreeAddr returns the time when that rest ends, or a zero time if no address is left at all.
func (s *State) FreeAddr(network swarmnet.NetworkID, is6 bool, now time.Time) (addr netip.Addr, due time.Time) {
	k := poolKey(network, is6)
	p, ok := s.pools.get(k)
	if !ok {
		return netip.Addr{}, time.Time{}
	}
	if p.fresh.IsValid() {
		return p.fresh, time.Time{}
	}
	for q := range s.queue.prefix(k + sep) {
		at := time.Unix(0, int64(binary.BigEndian.Uint64([]byte(q[len(q)-24:])))).UTC()
		if awaited := s.policyAwaits(network); awaited.After(at) {
			at = awaited
		}
		if at.After(now) {
			return netip.Addr{}, at
		}
		return keyAddr(q[len(q)-16:]), time.Time{}
	}
	return netip.Addr{}, time.Time{}
}

// checkAddr returns a rejection if holder cannot get an address of a network now.
func (x *tx) checkAddr(n swarmnet.Network, a netip.Addr, holder string) *Rejection {
	if r := x.checkUnheld(n, a, holder); r != nil {
		return r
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

package state

import (
	"iter"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
)

// subnetKeyLen is the length of a subnetKey in bytes.
const subnetKeyLen = 1 + 16 + 1

// subnetKey sorts subnets by family, first address and length.
func subnetKey(p netip.Prefix) string {
	first := p.Masked().Addr().As16()
	return string(append(append([]byte{byte(p.Addr().BitLen())}, first[:]...), byte(p.Bits())))
}

// keySubnet splits a key of the bySubnet index: a subnetKey, followed by the id of the network.
func keySubnet(k string) (netip.Prefix, model.NetworkID) {
	first := netip.AddrFrom16([16]byte([]byte(k[1:17])))
	if k[0] == 32 {
		first = first.Unmap()
	}
	return netip.PrefixFrom(first, int(k[17])), model.NetworkID(k[subnetKeyLen:])
}

// Subnets iterates over the Prefixes of all networks in ascending order.
func (r Shared) Subnets() iter.Seq[netip.Prefix] {
	return func(yield func(netip.Prefix) bool) {
		for k := range r.s.index[bySubnet].all() {
			if p, _ := keySubnet(k); !yield(p) {
				return
			}
		}
	}
}

// overlapsOthers reports whether a subnet lies within one of another network, or contains one.
func (s *State) overlapsOthers(id model.NetworkID, p netip.Prefix) bool {
	// Look up each shorter prefix that contains p.
	for bits := range p.Bits() {
		for k := range s.index[bySubnet].prefix(subnetKey(netip.PrefixFrom(p.Addr(), bits))) {
			if _, other := keySubnet(k); other != id {
				return true
			}
		}
	}
	// The subnets within p directly follow its key.
	for k := range s.index[bySubnet].from(subnetKey(p)) {
		q, other := keySubnet(k)
		if !p.Overlaps(q) {
			return false
		}
		if other != id {
			return true
		}
	}
	return false
}

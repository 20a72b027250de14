package ipam

import (
	"crypto/sha256"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/swarmnet/swarmnet/model"
)

// ULA returns a pool of unique local IPv6 subnets (RFC 4193): fd and a 40-bit hash of the seed. Each network gets a
// /64 of it (section 3.1). The same seed always gives the same pool. Two seeds give the same pool with a probability
// of 2^-40.
func ULA(seed ...string) model.AddrPool {
	h := sha256.New()
	for _, s := range seed {
		h.Write([]byte(s))
		h.Write([]byte{0})
	}
	a := [16]byte{0: 0xfd}
	copy(a[1:6], h.Sum(nil))
	return model.AddrPool{Base: netip.PrefixFrom(netip.AddrFrom16(a), 48), Size: 64}
}

// Wishes returns the requested properties of a network's subnets, IPv4 first. Every network has an IPv4 subnet, and
// an IPv6 subnet if the spec asks for IPv6. If the spec names no subnet of a family, that has one empty entry.
func Wishes(spec model.NetworkSpec) []model.IPAMConfig {
	of := func(is6 bool) (out []model.IPAMConfig) {
		for _, c := range spec.IPAM {
			if c.Subnet.IsValid() && c.Subnet.Addr().Is6() == is6 {
				out = append(out, c)
			}
		}
		if len(out) == 0 {
			return []model.IPAMConfig{{}}
		}
		return out
	}
	if spec.IPv6 {
		return append(of(false), of(true)...)
	}
	return of(false)
}

// NextSubnet returns the lowest free subnet of the first pool that has one. Free means that it overlaps none of used.
// The time depends on the number of used prefixes, not on the size of the pool.
func NextSubnet(pools []model.AddrPool, is6 bool, used []netip.Prefix) (netip.Prefix, bool) {
	used = slices.Clone(used)
	slices.SortFunc(used, func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	for _, pool := range pools {
		if pool.Base.Addr().Is6() != is6 {
			continue
		}
		if p, ok := nextIn(pool, used); ok {
			return p, true
		}
	}
	return netip.Prefix{}, false
}

func nextIn(pool model.AddrPool, used []netip.Prefix) (netip.Prefix, bool) {
	// used is sorted, so one pass over it suffices.
	p := netip.PrefixFrom(pool.Base.Addr(), pool.Size)
	for _, u := range used {
		if !u.Overlaps(p) {
			continue
		}
		last := netipx.PrefixLastIP(u)
		if l := netipx.PrefixLastIP(p); l.Compare(last) > 0 {
			last = l
		}
		next := last.Next()
		if !next.IsValid() || !pool.Base.Contains(next) {
			return netip.Prefix{}, false
		}
		p = netip.PrefixFrom(next, pool.Size)
	}
	return p, true
}

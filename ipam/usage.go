package ipam

import (
	"maps"
	"math"
	"net/netip"

	"go4.org/netipx"

	"github.com/swarmnet/swarmnet/model"
)

// Usage counts the used and the free addresses among those that a subnet allocates automatically. held are distinct
// addresses of any subnet. The results are floats because an IPv6 subnet may have 2^64 addresses or more.
func Usage(sub model.Subnet, held []netip.Addr) (used, free float64) {
	pool, _ := bounds(sub).Prefix()
	reserved := auxSet(sub)
	for _, a := range []netip.Addr{sub.Prefix.Addr(), netipx.PrefixLastIP(sub.Prefix), sub.Gateway} {
		if !Usable(sub, a) {
			reserved[a] = true
		}
	}
	maps.DeleteFunc(reserved, func(a netip.Addr, _ bool) bool { return !pool.Contains(a) })
	for _, a := range held {
		if pool.Contains(a) && !reserved[a] {
			used++
		}
	}
	return used, math.Ldexp(1, pool.Addr().BitLen()-pool.Bits()) - float64(len(reserved)) - used
}

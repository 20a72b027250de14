package ipam

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// NextBeside is like NextSubnet, but prefers subnets that overlap none of routes. If every free subnet overlaps a
// route, it returns the first one with the smallest overlap. If two prefixes overlap, one contains the other. So the
// overlap is small if their lengths differ much.
func NextBeside(pools []model.AddrPool, is6 bool, used, routes []netip.Prefix) (netip.Prefix, bool) {
	best, ok := NextSubnet(pools, is6, used)
	if !ok || !slices.ContainsFunc(routes, best.Overlaps) {
		return best, ok
	}
	routes = slices.DeleteFunc(slices.Clone(routes), func(r netip.Prefix) bool { return r.Addr().Is6() != is6 })
	slices.SortFunc(routes, netip.Prefix.Compare)
	routes = slices.Compact(routes)
	var differs [129]bool // differences between the lengths of routes and subnets
	for _, pool := range pools {
		for _, r := range routes {
			differs[difference(r.Bits(), pool.Size)] = true
		}
	}
	// First avoid all routes. Then only avoid those with a smaller and smaller difference in length, because their
	// overlap is larger.
	for most := 128; most >= 0; most-- {
		if !differs[most] {
			continue // the same routes as before
		}
		for _, pool := range pools {
			avoid := slices.Clone(used)
			for _, r := range routes {
				if difference(r.Bits(), pool.Size) <= most {
					avoid = append(avoid, r)
				}
			}
			if p, ok := NextSubnet([]model.AddrPool{pool}, is6, avoid); ok {
				return p, true
			}
		}
	}
	return best, true
}

func difference(a, b int) int { return max(a-b, b-a) }

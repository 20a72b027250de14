package ipam

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
)

// prefixIn returns a random prefix within 10.0.0.0/20, or one that contains it.
func prefixIn(t *rapid.T) netip.Prefix {
	b := rapid.SliceOfN(rapid.Byte(), 2, 2).Draw(t, "octets")
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, b[0] & 15, b[1]}), rapid.IntRange(8, 32).Draw(t, "bits")).Masked()
}

// subnetsOf returns all subnets of a pool.
func subnetsOf(pool model.AddrPool) (out []netip.Prefix) {
	for p := netip.PrefixFrom(pool.Base.Addr(), pool.Size); pool.Base.Contains(p.Addr()); {
		out = append(out, p)
		next := p.Addr()
		for range 1 << (32 - pool.Size) {
			next = next.Next()
		}
		p = netip.PrefixFrom(next, pool.Size)
	}
	return out
}

// If any subnet is free, one is found. It overlaps no route if possible, and otherwise has the smallest overlap.
func TestNextBeside(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var pools []model.AddrPool
		for i := range rapid.IntRange(1, 3).Draw(t, "pools") {
			base := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(4 * i)}), rapid.IntRange(22, 24).Draw(t, "base"))
			pools = append(pools, model.AddrPool{Base: base, Size: rapid.IntRange(base.Bits(), 27).Draw(t, "size")})
		}
		draw := func(what string, most int) (out []netip.Prefix) {
			for range rapid.IntRange(0, most).Draw(t, what) {
				out = append(out, prefixIn(t))
			}
			return out
		}
		used, routes := draw("used", 4), append(draw("routes of one node", 8), draw("routes of another", 8)...)
		// overlap returns the smallest difference in length to a route that overlaps p, or 200 if there is none.
		overlap := func(p netip.Prefix) int {
			least := 200
			for _, r := range routes {
				if r.Overlaps(p) {
					least = min(least, difference(r.Bits(), p.Bits()))
				}
			}
			return least
		}
		best := -1 // found by trying every subnet
		for _, pool := range pools {
			for _, p := range subnetsOf(pool) {
				if !slices.ContainsFunc(used, p.Overlaps) {
					best = max(best, overlap(p))
				}
			}
		}
		got, ok := NextBeside(pools, false, used, routes)
		switch {
		case ok != (best >= 0):
			t.Fatalf("got %v %v, and the best has %d", got, ok, best)
		case ok && (overlap(got) != best || slices.ContainsFunc(used, got.Overlaps)):
			t.Fatalf("got %v with %d, the best has %d", got, overlap(got), best)
		}
		shuffled := slices.Clone(routes)
		rand.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		if again, _ := NextBeside(pools, false, used, shuffled); again != got {
			t.Fatalf("got %v, and %v with the routes in another order", got, again)
		}
	})
}

// The list is bounded, only depends on the set of routes, and covers every route to a private range.
func TestRoutes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := make([]netip.Prefix, rapid.IntRange(0, 3*mostGathered).Draw(t, "routes"))
		r := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		spread := 1 + r.IntN(1<<16)
		for i := range all {
			n := r.IntN(spread)
			all[i] = netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(10 + r.IntN(2)), byte(n >> 8), byte(n), byte(r.IntN(256))}), 8+r.IntN(25)).Masked()
			if r.IntN(8) == 0 {
				all[i] = netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfd, byte(n >> 8), byte(n), 15: 1}), 7+r.IntN(122)).Masked()
			}
		}
		report := func(routes []netip.Prefix) []netip.Prefix {
			var s Routes
			for _, p := range routes {
				s.Add(p)
			}
			return s.List()
		}
		got := report(all)
		if len(got) > 2*MostRoutes || !slices.IsSortedFunc(got, netip.Prefix.Compare) {
			t.Fatalf("%d routes are reported as %v", len(all), got)
		}
		for _, p := range all {
			held := slices.ContainsFunc(got, func(g netip.Prefix) bool { return g.Bits() <= p.Bits() && g.Contains(p.Addr()) })
			if !held && slices.ContainsFunc(private, p.Overlaps) {
				t.Fatalf("%v is not among %v", p, got)
			}
		}
		r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		if again := report(all); !slices.Equal(again, got) {
			t.Fatalf("got %v, and %v in another order", got, again)
		}
		if again := report(got); !slices.Equal(again, got) {
			t.Fatalf("got %v, and %v of that", got, again)
		}
	})
}

func TestRoutesThatCount(t *testing.T) {
	var s Routes
	for _, p := range []string{
		"0.0.0.0/0", "0.0.0.0/1", "128.0.0.0/1", "224.0.0.0/4", "127.0.0.0/8", "::/0", "2000::/3", "fe80::/64", "ff00::/8", // default routes, and routes that lead to no other host
		"192.0.2.0/24", "10.0.0.0/8", "10.0.0.0/24", "10.0.0.0/24", "fd00:1::/64",
	} {
		s.Add(netip.MustParsePrefix(p))
	}
	var got []string
	for _, p := range s.List() {
		got = append(got, p.String())
	}
	if want := []string{"10.0.0.0/8", "10.0.0.0/24", "192.0.2.0/24", "fd00:1::/64"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	// Even with a full routing table, the host's own LAN is reported.
	for i := range 5000 {
		s.Add(netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(20 + i>>8), byte(i)}), 16))
	}
	if got := s.List(); len(got) != 3 || got[1] != netip.MustParsePrefix("10.0.0.0/24") {
		t.Errorf("beside a full table: %v", got)
	}
}

func TestClashes(t *testing.T) {
	network := func(name, subnet string) model.Network {
		return model.Network{Spec: model.NetworkSpec{Name: name, Ingress: name == "ingress"}, Subnets: []model.Subnet{{Prefix: netip.MustParsePrefix(subnet)}}}
	}
	node := func(name string, routes ...string) (n model.Node) {
		n.Spec.Name = name
		for _, r := range routes {
			n.Description.Routes = append(n.Description.Routes, netip.MustParsePrefix(r))
		}
		return n
	}
	nodes := []model.Node{
		node("n1", "10.0.0.0/8"), node("n2", "10.0.0.0/16", "10.0.1.0/24", "10.0.1.0/24", "192.168.0.0/24"), node("n3", "10.0.1.0/24"), node("n4", "10.0.1.0/24"), node("n5", "10.0.1.0/24"),
	}
	var got []string
	for _, c := range Clashes([]model.Network{network("ingress", "10.0.0.0/24"), network("app", "10.0.1.0/24"), network("far", "172.16.0.0/24")}, slices.Values(nodes)) {
		got = append(got, c.String())
	}
	want := []string{
		"subnet 10.0.1.0/24 of network app overlaps the host route 10.0.1.0/24 on nodes n2, n3, n4 and 1 more: containers there cannot reach hosts in 10.0.1.0/24",
		"subnet 10.0.1.0/24 of network app overlaps the host route 10.0.0.0/8 on node n1: containers there cannot reach hosts in 10.0.1.0/24",
		"subnet 10.0.0.0/24 of network ingress overlaps the host route 10.0.0.0/16 on node n2: containers there cannot reach hosts in 10.0.0.0/24",
		"subnet 10.0.0.0/24 of network ingress overlaps the host route 10.0.0.0/8 on node n1: containers there cannot reach hosts in 10.0.0.0/24",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

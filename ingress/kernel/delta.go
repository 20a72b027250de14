package kernel

import (
	"context"
	"net/netip"
	"reflect"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// tableCache caches the input from which tables were built. While no other program changes the tables of the namespace, the
// cost of an update depends only on the size of the difference.
type tableCache[T any] struct {
	memo nft.Memo
	from T
	have bool
}

// ensure updates the tables to build(want). restrict removes the parts of two inputs that are equal, if they make no
// difference between the tables.
func (m *tableCache[T]) ensure(ctx context.Context, c *nft.Conn, want T, restrict func(a, b T) (T, T), build func(T) []nft.Table) (changes int, err error) {
	dry, ok := plan.From(ctx).IsDry(), false
	if m.have {
		var was, is []nft.Table
		if a, b := restrict(m.from, want); !reflect.DeepEqual(a, b) { // usually they are equal, and only another program may have changed the tables
			was, is = build(a), build(b)
		}
		changes, ok, err = c.Change(ctx, &m.memo, was, is)
	}
	if !ok && err == nil {
		changes, err = c.Ensure(ctx, &m.memo, build(want)...)
	}
	if err != nil || dry {
		m.have = m.have && dry
		return changes, err
	}
	m.from, m.have = want, true
	return changes, nil
}

// shape determines the chains that a port needs. There is a chain for each number of backends.
type shape struct {
	proto  swarmnet.Protocol
	one    bool // published on one address of the host
	v4, v6 int  // number of backends
}

func shapeOf(p ingress.Port) shape {
	s := shape{proto: p.Protocol, one: p.HostIP.IsValid()}
	if len(p.Ranks) > 0 {
		s.v4, s.v6 = len(p.Near(false)), len(p.Near(true))
		return s
	}
	for _, b := range p.Backends {
		if b.Addr.Is6() {
			s.v6++
		} else {
			s.v4++
		}
	}
	return s
}

// restrictPorts returns the ports that differ, and one port of each shape. Ports with affinity have chains of their
// own, and no shape.
func restrictPorts(a, b []ingress.Port) (ra, rb []ingress.Port) {
	a, stickyA := splitSticky(a)
	b, stickyB := splitSticky(b)
	ra, rb = restrict(a, b, ingress.Port.Key, shapeOf, ingress.Port.Equal)
	return append(ra, changedSticky(stickyA, stickyB)...), append(rb, changedSticky(stickyB, stickyA)...)
}

// restrictVIPs does the same for virtual addresses.
func restrictVIPs(a, b ingress.VIPs) (ra, rb ingress.VIPs) {
	shapeOf := func(v ingress.VIP) shape {
		if v.Affinity { // this saves the search for the task
			return shape{one: v.Addr.Is6(), v4: min(1, len(v.Backends))}
		}
		return shape{one: v.Addr.Is6(), v4: len(v.Serving())}
	}
	return restrict(a, b, func(v ingress.VIP) netip.Addr { return v.Addr }, shapeOf, ingress.VIP.Equal)
}

// restrict drops the items that are equal in both lists, but keeps one of each shape, because a table has one chain
// for each shape. The lists usually have the same order and few differences. So only the items between the first and
// the last difference are looked up.
func restrict[T any, K, S comparable](a, b []T, key func(T) K, shape func(T) S, equal func(a, b T) bool) (ra, rb []T) {
	first := 0
	for first < len(a) && first < len(b) && equal(a[first], b[first]) {
		first++
	}
	last := 0 // counted from the end
	for last < min(len(a), len(b))-first && equal(a[len(a)-1-last], b[len(b)-1-last]) {
		last++
	}
	old := make(map[K]T, len(a)-last-first)
	for _, v := range a[first : len(a)-last] {
		old[key(v)] = v
	}
	shown := map[S]bool{}
	for i, v := range b {
		if i < first || i >= len(b)-last {
			if s := shape(v); !shown[s] {
				shown[s] = true
				ra, rb = append(ra, v), append(rb, v)
			}
			continue
		}
		k := key(v)
		was, had := old[k]
		delete(old, k)
		switch s := shape(v); {
		case !had:
			rb = append(rb, v)
		case !equal(was, v):
			ra, rb = append(ra, was), append(rb, v)
		case !shown[s]:
			shown[s] = true
			ra, rb = append(ra, was), append(rb, v)
		}
	}
	for _, v := range old {
		ra = append(ra, v)
	}
	return ra, rb
}

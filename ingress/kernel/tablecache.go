package kernel

import (
	"context"
	"net/netip"
	"reflect"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
)

// tableCache caches the input from which tables were built. While no other program changes the tables of the namespace,
// the cost of an update depends only on the size of the difference.
type tableCache[T any] struct {
	memo     nft.Memo
	input    T
	hasInput bool
	// wasRepaired is set when a full comparison has changed the tables. The caller clears it.
	wasRepaired bool
}

// ensure updates the tables to build(want). To save work, it first calls trim with the last input and want. trim drops
// the parts that are equal in both, if they make no difference between the tables. Only the rest is built and compared.
// If another program has changed the namespace, ensure reads the tables and compares them in full. So does a
// thorough pass.
func (m *tableCache[T]) ensure(ctx context.Context, c *nft.Conn, want T, trim func(a, b T) (T, T),
	build func(T) []nft.Table,
) (changes int, err error) {
	dry := plan.From(ctx).IsDry()
	applied := false
	if m.hasInput && !dry {
		var oldTables, newTables []nft.Table
		// Usually the inputs are equal, and Change only checks that no other program has changed the tables.
		if a, b := trim(m.input, want); !reflect.DeepEqual(a, b) {
			oldTables, newTables = build(a), build(b)
		}
		changes, applied, err = c.Change(ctx, &m.memo, oldTables, newTables)
	}
	switch {
	case err != nil:
	case !applied:
		changes, err = c.Ensure(ctx, &m.memo, build(want)...)
		m.wasRepaired = m.wasRepaired || changes > 0 && !dry
	case plan.From(ctx).IsThorough():
		var missed int
		missed, err = c.Verify(ctx, &m.memo, build(want)...)
		changes += missed
	}
	if dry { // the kernel is unchanged, so the cache stays valid
		return changes, err
	}
	if err != nil {
		m.hasInput = false
		return changes, err
	}
	m.input, m.hasInput = want, true
	return changes, nil
}

// chainShape determines the chains that a port needs. There is a chain for each number of backends.
type chainShape struct {
	proto   model.Protocol
	oneAddr bool // published on one address of the host
	family  ingress.Family
	v4, v6  int // number of backends
}

// vipShape is chainShape for a virtual address, whose backends all have its family.
type vipShape struct {
	v6       bool
	backends int
}

func shapeOf(p ingress.Port) chainShape {
	s := chainShape{proto: p.Protocol, oneAddr: p.HostIP.IsValid(), family: p.Family}
	if len(p.Ranks) > 0 { // the service prefers near tasks, so only the nearest get connections
		s.v4, s.v6 = len(p.Near(familyV4)), len(p.Near(familyV6))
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

// trimEqualPorts returns the ports that differ, and one port of each shape. Ports with affinity have chains of their
// own, and no shape.
func trimEqualPorts(a, b []ingress.Port) (ra, rb []ingress.Port) {
	a, stickyA := splitSticky(a)
	b, stickyB := splitSticky(b)
	ra, rb = trimEqual(a, b, ingress.Port.Key, shapeOf, ingress.Port.Equal)
	return append(ra, changedStickyPorts(stickyA, stickyB)...), append(rb, changedStickyPorts(stickyB, stickyA)...)
}

// trimEqualVIPs does the same for virtual addresses.
func trimEqualVIPs(a, b ingress.VIPs) (ra, rb ingress.VIPs) {
	shapeOf := func(v ingress.VIP) vipShape {
		if v.Affinity { // the sandbox uses one backend, and Serving would take time to find out which
			return vipShape{v6: v.Addr.Is6(), backends: min(1, len(v.Backends))}
		}
		return vipShape{v6: v.Addr.Is6(), backends: len(v.Serving())}
	}
	return trimEqual(a, b, func(v ingress.VIP) netip.Addr { return v.Addr }, shapeOf, ingress.VIP.Equal)
}

// trimEqual drops the items that are equal in both lists, but keeps one of each shape, because a table has one chain
// for each shape. The lists usually have the same order and few differences. So only the items between the first and
// the last difference are looked up.
func trimEqual[T any, K, S comparable](a, b []T, key func(T) K, shape func(T) S, equal func(a, b T) bool) (ra, rb []T) {
	first := 0 // the number of equal items at the start
	for first < len(a) && first < len(b) && equal(a[first], b[first]) {
		first++
	}
	last := 0 // the number of equal items at the end
	for last < min(len(a), len(b))-first && equal(a[len(a)-1-last], b[len(b)-1-last]) {
		last++
	}
	old := make(map[K]T, len(a)-last-first)
	for _, v := range a[first : len(a)-last] {
		old[key(v)] = v
	}
	keptShapes := map[S]bool{}
	for i, v := range b {
		knownEqual := i < first || i >= len(b)-last
		if knownEqual {
			if s := shape(v); !keptShapes[s] {
				keptShapes[s] = true
				ra, rb = append(ra, v), append(rb, v)
			}
			continue
		}
		k := key(v)
		oldItem, had := old[k]
		delete(old, k)
		switch s := shape(v); {
		case !had:
			rb = append(rb, v)
		case !equal(oldItem, v):
			ra, rb = append(ra, oldItem), append(rb, v)
		case !keptShapes[s]:
			keptShapes[s] = true
			ra, rb = append(ra, oldItem), append(rb, v)
		}
	}
	for _, v := range old { // these are only in a
		ra = append(ra, v)
	}
	return ra, rb
}

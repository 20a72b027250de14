package records

import (
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/overlay/changes"
)

// Book returns the same as Compute for a sequence of states, but computes only the parts that differ. Only one
// goroutine may use it. The zero value is ready to use.
type Book struct {
	from *changes.Step
	last *Records // nil: none yet
}

// mostNewer is the number of changed names that even a small zone stores beside its shared maps. Each step copies them.
const mostNewer = 64

// Compute returns the names on a node's networks.
func (b *Book) Compute(to *changes.Step) *Records {
	next, ok := b.step(to)
	if !ok {
		next = Compute(to.Set, to.View)
	}
	b.from, b.last = to, next
	return next
}

// step updates the last records with the parts that have changed. It returns false if the changes also affect other
// services.
func (b *Book) step(to *changes.Step) (*Records, bool) {
	changed, ok := to.Since(b.from)
	if !ok || changed.None() {
		return b.last, ok
	}
	was, is := Compute(changed.Was.Set, changed.Was.View), Compute(changed.Is.Set, changed.Is.View)
	out := &Records{zones: maps.Clone(b.last.zones)}
	for id := range was.zones {
		delete(out.zones, id)
	}
	for id, z := range is.zones {
		if was.zones[id] == nil { // the part has all of a new network
			out.zones[id] = z
		} else if out.zones[id], ok = b.last.zones[id].replace(was.zones[id], z); !ok {
			return nil, false
		}
	}
	return out, true
}

// replace returns the zone with the difference between was and is. It returns false if other services share the names.
func (z *zone) replace(was, is *zone) (*zone, bool) {
	if len(z.newer) > mostNewer+len(z.names)/16 {
		z = z.whole()
	}
	out := &zone{
		suffix: z.suffix, names: z.names, byAddr: z.byAddr,
		newer: maps.Clone(z.newer), newerByAddr: maps.Clone(z.newerByAddr),
	}
	if out.newer == nil {
		out.newer, out.newerByAddr = map[string]*entry{}, map[netip.Addr]string{}
	}
	ok := true
	for name := range keysOfBoth(was.names, is.names) {
		if a, b := was.names[name], is.names[name]; !a.equal(b) && ok {
			out.newer[name], ok = z.find(name).patch(a, b)
		}
	}
	for addr := range keysOfBoth(was.byAddr, is.byAddr) {
		if a, b := was.byAddr[addr], is.byAddr[addr]; a != b && ok {
			have, _ := z.findAddr(addr)
			out.newerByAddr[addr], ok = b, have == a
		}
	}
	return out, ok
}

// patch returns the entry with the difference between was and is. Each of them is nil if the name does not exist.
func (e *entry) patch(was, is *entry) (*entry, bool) {
	if e == nil || was == nil {
		return is, e == was
	}
	if e.shared {
		return nil, false
	}
	if e.equal(was) {
		return is, true
	}
	if is == nil || is.shared || !is.rotate || was.from != e.from || is.from != e.from {
		return nil, false
	}
	out := *is
	var addrsOK, offersOK bool
	out.addrs, addrsOK = ordered.PatchValues(e.addrs, was.addrs, is.addrs, netip.Addr.Compare)
	out.offers, offersOK = patchOffers(e.offers, was.offers, is.offers)
	return &out, addrsOK && offersOK
}

// keysOfBoth yields each key of two maps once.
func keysOfBoth[K comparable, V any](a, b map[K]V) iter.Seq[K] {
	return func(yield func(K) bool) {
		for k := range a {
			if !yield(k) {
				return
			}
		}
		for k := range b {
			if _, both := a[k]; !both && !yield(k) {
				return
			}
		}
	}
}

func (e *entry) equal(f *entry) bool {
	if e == nil || f == nil {
		return e == f
	}
	a, b := *e, *f
	sameLists := slices.Equal(a.addrs, b.addrs) && slices.EqualFunc(a.offers, b.offers, portOffer.equal)
	a.addrs, a.offers, b.addrs, b.offers = nil, nil, nil, nil
	return sameLists && ordered.EqualFields(&a, &b)
}

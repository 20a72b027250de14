package records

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/overlay/changes"
)

// Differences names the records that differ from the other's, in order. It uses none of the comparisons of Book, so that
// it can check that.
func (r *Records) Differences(other *Records) (out []string) {
	for id := range keysOfBoth(r.zones, other.zones) {
		a, b := r.zones[id], other.zones[id]
		if a == nil || b == nil || a.suffix != b.suffix {
			out = append(out, fmt.Sprint("DNS names of network ", id))
			continue
		}
		a, b = a.whole(), b.whole()
		for name := range keysOfBoth(a.names, b.names) {
			if !reflect.DeepEqual(a.names[name].withoutOwner(), b.names[name].withoutOwner()) {
				out = append(out, "DNS name "+name+a.suffix)
			}
		}
		if !maps.Equal(a.byAddr, b.byAddr) {
			out = append(out, "reverse DNS names of network "+a.suffix[1:])
		}
	}
	slices.Sort(out)
	return out
}

// withoutOwner returns an entry, which may be nil, without the fields that only Book reads. Its empty lists are nil.
func (e *entry) withoutOwner() *entry {
	if e == nil {
		return nil
	}
	bare := *e
	bare.from, bare.shared = changes.Owner{}, false
	bare.addrs, bare.offers = nilIfEmpty(e.addrs), slices.Clone(nilIfEmpty(e.offers))
	for i := range bare.offers {
		bare.offers[i].hosts = nilIfEmpty(bare.offers[i].hosts)
	}
	return &bare
}

func nilIfEmpty[T any](list []T) []T {
	if len(list) == 0 {
		return nil
	}
	return list
}

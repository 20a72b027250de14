package gossip

import (
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// step lists the endpoints that have changed between two successive views of a table, so that Differ need not compare
// all.
type step struct {
	from, to map[model.EndpointID]EndpointRow
	changed  map[model.EndpointID]bool
}

func (s *step) note(id model.EndpointID) {
	switch {
	case s == nil:
	case s.changed == nil:
		s.changed = map[model.EndpointID]bool{id: true}
	default:
		s.changed[id] = true
	}
}

// Differ calls fn for each endpoint with different rows in two views. It skips maps that share memory.
func Differ(a, b View, fn func(model.EndpointID)) {
	if s := b.step; s != nil && sameMap(s.from, a.Endpoints) && sameMap(s.to, b.Endpoints) {
		for id := range s.changed {
			if a.Endpoints[id] != b.Endpoints[id] {
				fn(id)
			}
		}
	} else if !sameMap(a.Endpoints, b.Endpoints) {
		for id, row := range b.Endpoints {
			if was, had := a.Endpoints[id]; !had || was != row {
				fn(id)
			}
		}
		for id := range a.Endpoints {
			if _, has := b.Endpoints[id]; !has {
				fn(id)
			}
		}
	}
	for id, rows := range b.claims {
		if !slices.Equal(rows, a.claims[id]) {
			fn(id)
		}
	}
	for id := range a.claims {
		if _, has := b.claims[id]; !has {
			fn(id)
		}
	}
}

func sameMap[M ~map[K]V, K comparable, V any](a, b M) bool {
	return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer()
}

package process

import (
	"maps"
	"slices"
	"testing"
)

func TestBacklogIsSpreadOverNoMoreShimsThanItNeeds(t *testing.T) {
	for running := range 2 * sharers {
		for burst := 1; burst < 6*sharers; burst++ {
			var p shimPool
			place := func(backlog int) *pooledShim {
				s := p.choose(backlog)
				if s == nil {
					s = &pooledShim{}
					p.open = append(p.open, s)
				}
				if s.orders == sharers {
					t.Fatalf("%d after %d containers: a full shim gets another", burst, running)
				}
				s.orders++
				return s
			}
			for range running {
				place(0)
			}
			first := map[*pooledShim]int{}
			for i := range burst {
				if s := place(burst - 1 - i); i < 12 {
					first[s]++
				}
			}
			if want := (running + burst + sharers - 1) / sharers; len(p.open) != want {
				t.Fatalf("%d after %d containers: %d shims, want %d", burst, running, len(p.open), want)
			}
			if most := slices.Max(slices.Collect(maps.Values(first))); burst > 3*sharers && most > 6 {
				t.Fatalf("%d after %d containers: %d of the first 12 wait for one shim", burst, running, most)
			}
		}
	}
}

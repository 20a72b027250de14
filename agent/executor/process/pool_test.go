package process

import "testing"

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
			first := map[*pooledShim]bool{}
			for i := range burst {
				if s := place(burst - 1 - i); i < 4 {
					first[s] = true
				}
			}
			if want := (running + burst + sharers - 1) / sharers; len(p.open) != want {
				t.Fatalf("%d after %d containers: %d shims, want %d", burst, running, len(p.open), want)
			}
			if burst > 3*sharers && len(first) < 3 {
				t.Fatalf("%d after %d containers: the first four use %d shims", burst, running, len(first))
			}
		}
	}
}

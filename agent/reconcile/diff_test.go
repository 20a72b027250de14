package reconcile

import (
	"context"
	"runtime"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// Otherwise a correct kernel would differ from a state that is no longer desired.
func TestDiffNeverComparesWithAnOlderStateThanTheAppliedOne(t *testing.T) {
	var applied, outdated int
	l := New(Config[int]{Apply: func(ctx context.Context, desired int) error {
		switch {
		case !plan.From(ctx).IsDry():
			applied = desired
		case desired < applied:
			outdated++
		}
		runtime.Gosched() // the others queue up
		return nil
	}})
	const rounds = 2000
	l.Set(0)
	var comparisons sync.WaitGroup
	for range 4 {
		comparisons.Go(func() {
			for range rounds {
				if _, ok, err := l.Diff(t.Context()); !ok || err != nil {
					t.Errorf("compared: %v, error: %v", ok, err)
				}
			}
		})
	}
	for state := range rounds {
		l.Set(state)
		l.step(t.Context())
	}
	comparisons.Wait()
	if outdated > 0 {
		t.Errorf("%d comparisons used an outdated state", outdated)
	}
}

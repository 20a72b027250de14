package parallel_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/util/parallel"
)

func TestResultsKeepTheirOrderWithinTheWidth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, most atomic.Int32
		delays := []time.Duration{3, 2, 1, 1, 1}
		var got []time.Duration
		for d := range parallel.Results(delays, 3, func(d time.Duration) (time.Duration, error) {
			if n := running.Add(1); n >= 3 {
				most.Store(max(n, most.Load()))
			}
			defer running.Add(-1)
			time.Sleep(d * time.Second)
			return d, nil
		}) {
			got = append(got, d)
		}
		if !slices.Equal(got, delays) || most.Load() != 3 {
			t.Errorf("results %v, with %d calls at a time", got, most.Load())
		}
	})
}

func TestAFailureCancelsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late, early := errors.New("late"), errors.New("early")
		ended := false
		err := parallel.Do(
			func() error { time.Sleep(time.Second); return late },
			func() error { return early },
			func() error { time.Sleep(time.Minute); ended = true; return nil })
		if err != late || !ended {
			t.Errorf("error %v; the last call has ended: %t", err, ended)
		}
	})
}

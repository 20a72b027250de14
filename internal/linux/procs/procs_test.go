package procs

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
)

// After ten seconds of idling, a process has one processor. When it works, it has all of them within one period. If
// it works now and then, it keeps them.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var cpu time.Duration
		var did []string
		worked, synced := 0, int64(0)
		do := func(what string) func() {
			return func() { mu.Lock(); defer mu.Unlock(); did = append(did, what) }
		}
		p := process{
			used:   func() time.Duration { mu.Lock(); defer mu.Unlock(); return cpu },
			syncs:  func() int64 { mu.Lock(); defer mu.Unlock(); n := synced; synced = 0; return n },
			narrow: do("narrow"), widen: do("widen"), works: func(time.Duration) { mu.Lock(); defer mu.Unlock(); worked++ },
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); watch(ctx, p) }()
		// live simulates a load for a while and returns the switches that were made.
		live := func(d time.Duration, share float64) []string {
			for end := time.Now().Add(d); time.Now().Before(end); {
				mu.Lock()
				cpu += time.Duration(share * float64(10*time.Millisecond))
				mu.Unlock()
				time.Sleep(10 * time.Millisecond)
			}
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			out := did
			did = nil
			return out
		}
		for i, step := range []struct {
			d     time.Duration
			share float64
			want  []string
		}{
			{calm*pulse.Period - 2*pulse.Period, 0.02, nil},
			{2 * pulse.Period, 0.5, nil},
			{calm*pulse.Period - 2*pulse.Period, 0.02, nil},
			{4 * pulse.Period, 0.02, []string{"narrow"}},
			{time.Minute, 0.02, nil},
			{2 * pulse.Period, 0.5, []string{"widen"}},
			{time.Minute, 0.5, nil},
			{time.Minute, 0.02, []string{"narrow"}},
		} {
			if got := live(step.d, step.share); !slices.Equal(got, step.want) {
				t.Errorf("step %d: it did %q, want %q", i, got, step.want)
			}
		}
		// It worked in the pulses of a minute and twice of a second, give or take the one that each begins in.
		if pulses := int((time.Minute + 4*pulse.Period) / pulse.Period); worked < pulses-3 || worked > pulses+3 {
			t.Errorf("it worked in %d pulses, want about %d", worked, pulses)
		}
		mu.Lock()
		synced = often
		mu.Unlock()
		if got := live(2*pulse.Period, 0); !slices.Equal(got, []string{"widen"}) {
			t.Errorf("after %d syncs it did %q", often, got)
		}
		if got := live(time.Minute, 0.02); !slices.Equal(got, []string{"narrow"}) {
			t.Errorf("without syncs it did %q", got)
		}
		cancel()
		<-ended
		if !slices.Equal(did, []string{"widen"}) {
			t.Errorf("at the end it did %q", did)
		}
	})
}

// Watch measures the CPU time of this process, and finally restores Go's default.
func TestWatchProcess(t *testing.T) {
	before := used()
	for end := before + 20*time.Millisecond; used() < end; {
	}
	t.Setenv("GOMAXPROCS", "")
	t.Setenv("GOGC", "100")
	n := runtime.GOMAXPROCS(0)
	defer runtime.SetDefaultGOMAXPROCS()
	runtime.GOMAXPROCS(1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	Watch(ctx)
	if got := runtime.GOMAXPROCS(0); got != n {
		t.Errorf("Watch left %d processors of %d", got, n)
	}
	t.Setenv("GOMAXPROCS", "1")
	runtime.GOMAXPROCS(1)
	Watch(ctx)
	if got := runtime.GOMAXPROCS(0); got != 1 {
		t.Errorf("Watch made %d processors of the one that was asked for", got)
	}
}

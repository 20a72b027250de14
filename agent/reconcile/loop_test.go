//go:build !race

// Virtual time and the race detector do not go together yet (golang/go#78156).

package reconcile

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// world is the object of a loop under test: the last applied state, and the number of applications.
type world struct {
	state   int
	applied int
	fail    error
}

func (w *world) apply(_ context.Context, d int) error {
	w.applied++
	if w.fail != nil {
		return w.fail
	}
	w.state = d
	return nil
}

func start(t *testing.T, w *world, cfg Config[int]) *Loop[int] {
	cfg.Apply = w.apply
	cfg.Equal = func(a, b int) bool { return a == b }
	l := New(cfg)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l
}

func TestLoopAppliesNothingBeforeTheFirstSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{}
		l := start(t, w, Config[int]{Resync: time.Second})
		l.Kick()
		time.Sleep(time.Minute)
		if w.applied != 0 || l.Status().IsApplied() {
			t.Errorf("applied %d times", w.applied)
		}
	})
}

func TestLoopAppliesAndResyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{}
		l := start(t, w, Config[int]{Resync: 5 * time.Second})
		l.Set(1)
		synctest.Wait()
		if w.state != 1 || !l.Status().IsApplied() {
			t.Fatalf("state %d, %+v", w.state, l.Status())
		}
		l.Set(1)
		synctest.Wait()
		if w.applied != 1 {
			t.Errorf("the same state was applied %d times", w.applied)
		}
		w.state = 99 // drift
		time.Sleep(6 * time.Second)
		if w.state != 1 || w.applied != 2 {
			t.Errorf("after a resync: state %d, applied %d times", w.state, w.applied)
		}
		l.Kick()
		synctest.Wait()
		if w.applied != 3 {
			t.Errorf("a kick led to %d", w.applied)
		}
	})
}

func TestLoopBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{fail: errors.New("no such device")}
		l := start(t, w, Config[int]{MinRetry: 100 * time.Millisecond, MaxRetry: time.Second, Resync: time.Hour})
		l.Set(1)
		time.Sleep(10 * time.Second)
		// 0, 0.1, 0.3, 0.7, 1.5 and then every second, each up to a quarter sooner.
		if w.applied < 12 || w.applied > 18 || l.Status().Err == nil || l.Status().IsApplied() {
			t.Errorf("%d attempts, %+v", w.applied, l.Status())
		}
		w.fail = nil
		l.Kick()
		synctest.Wait()
		if st := l.Status(); w.state != 1 || !st.IsApplied() || st.Failures != 0 {
			t.Errorf("state %d, %+v", w.state, st)
		}
	})
}

func TestLoopFailedDriftRepairIsStillApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{}
		l := start(t, w, Config[int]{Resync: time.Second})
		l.Set(1)
		synctest.Wait()
		w.fail = errors.New("busy")
		time.Sleep(1500 * time.Millisecond)
		if st := l.Status(); st.Err == nil || !st.IsApplied() {
			t.Errorf("%+v", st)
		}
	})
}

func TestLoopPassesOverStaleStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []int
		l := New(Config[int]{Apply: func(_ context.Context, d int) error {
			got = append(got, d)
			time.Sleep(time.Second)
			return nil
		}})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.Run(ctx)
		for i := range 5 {
			l.Set(i + 1)
			synctest.Wait()
		}
		time.Sleep(3 * time.Second)
		if len(got) != 2 || got[0] != 1 || got[1] != 5 {
			t.Errorf("applied %v", got)
		}
	})
}

func TestLoopTakesTheStateThatIsDesiredWhenItGetsItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{}
		slot := make(chan struct{})
		l := start(t, w, Config[int]{Slot: func(ctx context.Context) (func(), error) {
			select {
			case <-slot:
				return func() {}, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}})
		l.Set(1)
		synctest.Wait()
		l.Set(2)
		slot <- struct{}{}
		synctest.Wait()
		if w.state != 2 || w.applied != 1 || !l.Status().IsApplied() {
			t.Errorf("state %d, applied %d times", w.state, w.applied)
		}
	})
}

func TestStatusTellsWhichStateFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := errors.New("refused")
		begun, goOn := make(chan struct{}), make(chan struct{})
		l := New(Config[int]{
			Equal: func(a, b int) bool { return a == b },
			Apply: func(_ context.Context, d int) error {
				begun <- struct{}{}
				<-goOn
				if d == 1 {
					return refused
				}
				return nil
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.Run(ctx)
		first := l.Set(1)
		<-begun
		second := l.Set(2)
		goOn <- struct{}{}
		<-begun
		if st := l.Status(); st.Err != refused || st.Tried != first {
			t.Errorf("after the attempt at an earlier state: %+v", st)
		}
		goOn <- struct{}{}
		synctest.Wait()
		if st := l.Status(); st.Err != nil || st.Tried != second || !st.IsApplied() {
			t.Errorf("after the attempt at the last state: %+v", st)
		}
	})
}

func TestVerifyRepairsWhatEqualHasMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, reports := &world{}, 0
		l := start(t, w, Config[int]{WrongCache: func([]string) { reports++ }})
		l.cfg.Equal = func(a, b int) bool { return a/10 == b/10 }
		for _, step := range []struct{ set, state, passes, reports int }{
			{10, 10, 1, 0}, // the first state is no delta
			{10, 10, 1, 0},
			{20, 20, 3, 0},
			{21, 21, 4, 1},
			{21, 21, 4, 1},
		} {
			l.Set(step.set)
			l.Verify()
			synctest.Wait()
			if w.state != step.state || w.applied != step.passes || reports != step.reports {
				t.Fatalf("%+v: the state is %d after %d passes and %d reports", step, w.state, w.applied, reports)
			}
		}
	})
}

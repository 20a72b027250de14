// Package reconcile keeps an object in the kernel in its desired state. It corrects changes by others and retries after
// failures.
package reconcile

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/fielddiff"
	"github.com/swarmnet/swarmnet/model"
)

// Config of a Loop over desired states of type D.
type Config[D any] struct {
	// Name identifies the object in logs.
	Name string
	// Apply reads the current state and changes it to the desired one. A second call must change nothing. Only one
	// goroutine calls it at a time.
	Apply func(ctx context.Context, desired D) error
	// Slot, if not nil, is called before each attempt and may delay it. So many loops can share a limited number of
	// places. The attempt applies the state that is desired when Slot returns, and release is called afterwards. Slot
	// only fails if ctx has ended.
	Slot func(ctx context.Context) (release func(), err error)
	// Equal reports whether b need not be applied after a. If it is nil, every state is applied.
	Equal func(a, b D) bool
	// Resync is the interval at which an applied state is applied again to find drift. These passes run at the shared
	// wake-ups of package pulse. 0 means never.
	Resync time.Duration
	// Single marks a loop that exists only once in the process. Other loops are one wake-up early now and then, so that
	// they do not all run at once.
	Single bool
	// Drift is called with the changes of a pass (package plan) if the desired state had already been applied before.
	// Changes that the pass expects are left out. It must not block.
	Drift func(lines []string)
	// WrongCache is called instead of Drift if Verify has found that a cache was wrong. It must not block.
	WrongCache func(lines []string)
	// Differences returns the parts in which two states differ. It checks Equal, so it must not use that. The default
	// compares all exported fields.
	Differences func(a, b D) []string
	// MinRetry and MaxRetry limit the back-off after a failure. If they are 0, 20 ms and 5 s are used.
	MinRetry, MaxRetry time.Duration
	// Durations counts the duration of each attempt. It may be nil.
	Durations *metrics.Histogram
	// Done is called after each attempt. It must not block.
	Done   func(Status)
	Logger *slog.Logger
}

// Status is the progress of a loop.
type Status struct {
	// Wanted is the number of desired states so far. Applied is the number of the last one applied, so both are equal
	// when the loop is done.
	Wanted, Applied uint64
	// Tried is the number of the desired state in the last attempt. It is less than Wanted if that has changed since.
	Tried uint64
	// Err is the error of the last attempt, or nil.
	Err error
	// Failures is the number of failed attempts since the last success.
	Failures int
}

// IsApplied reports whether the desired state has been applied.
func (s Status) IsApplied() bool { return s.Wanted != 0 && s.Wanted == s.Applied }

// Loop keeps one object in its desired state. It applies nothing before the first Set, because it would remove objects
// that are not known yet.
type Loop[D any] struct {
	cfg  Config[D]
	wake chan struct{}

	applying sync.Mutex // held during Apply

	mu      sync.Mutex
	desired D
	force   bool // apply even if the state has been applied
	status  Status
	// latest is the state that was set last. It differs from desired only if Equal is wrong.
	latest D
	// unverified is set if a state has followed another since the last Verify. thorough asks for a thorough pass.
	unverified, thorough bool
}

// New creates a Loop. It does nothing until Run.
func New[D any](cfg Config[D]) *Loop[D] {
	if cfg.MinRetry == 0 {
		cfg.MinRetry = 20 * time.Millisecond
	}
	if cfg.MaxRetry == 0 {
		cfg.MaxRetry = 5 * time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.WrongCache == nil {
		cfg.WrongCache = func([]string) {}
	}
	if cfg.Differences == nil {
		cfg.Differences = func(a, b D) []string { return fielddiff.Paths("desired", a, b) }
	}
	return &Loop[D]{cfg: cfg, wake: make(chan struct{}, 1)}
}

// Set replaces the desired state and returns its number (Status.Wanted). If states arrive faster than they can be
// applied, only the last one is applied.
func (l *Loop[D]) Set(d D) uint64 {
	l.mu.Lock()
	same := l.status.Wanted != 0 && l.cfg.Equal != nil && l.cfg.Equal(l.desired, d)
	l.noteLatest(d)
	if !same {
		l.desired = d
		l.status.Wanted++
	}
	n := l.status.Wanted
	l.mu.Unlock()
	if !same {
		l.poke()
	}
	return n
}

// SetIfEqual is Set for a state that the caller takes for the desired one. It causes no pass, but Diff and Verify use
// the state. It does nothing if Equal finds a difference.
func (l *Loop[D]) SetIfEqual(d D) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.status.Wanted != 0 && l.cfg.Equal(l.desired, d) {
		l.noteLatest(d)
	}
}

func (l *Loop[D]) noteLatest(d D) {
	l.unverified = l.unverified || l.status.Wanted != 0 && !model.Copies(&l.latest, &d)
	l.latest = d
}

// Verify asks for a thorough pass, unless the loop has had no delta since the last one. The pass waits until the
// desired state is applied. If Equal or a cache of Apply has missed a change, the pass applies and reports it.
func (l *Loop[D]) Verify() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unverified {
		l.unverified, l.thorough = false, true
		l.poke()
	}
}

// Kick applies the desired state at once, even if it has been applied before, and ends a back-off.
func (l *Loop[D]) Kick() {
	l.mu.Lock()
	l.force = true
	l.mu.Unlock()
	l.poke()
}

func (l *Loop[D]) poke() { wake.Up(l.wake) }

// Status returns the progress of the loop.
func (l *Loop[D]) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.status
}

// Run applies desired states until ctx ends. It does not undo them then.
func (l *Loop[D]) Run(ctx context.Context) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		timer.Reset(l.step(ctx))
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
		case <-timer.C:
			l.mu.Lock()
			l.force = true
			l.mu.Unlock()
		}
	}
}

// step applies the desired state if that is due, and returns the delay until the next attempt.
func (l *Loop[D]) step(ctx context.Context) time.Duration {
	if l.cfg.Slot != nil && l.due() {
		release, err := l.cfg.Slot(ctx)
		if err != nil {
			return 0
		}
		defer release()
	}
	l.mu.Lock()
	desired, number, was := l.desired, l.status.Wanted, l.status
	due := l.isDue()
	l.force = false
	follow, applied := plan.Follow, desired
	thorough := l.thorough && was.IsApplied()
	if thorough {
		follow, desired = plan.Thorough, l.latest
		l.thorough, l.desired = false, l.latest
	}
	l.mu.Unlock()
	if !due {
		return l.next(was)
	}
	if thorough {
		if missed := l.cfg.Differences(applied, desired); len(missed) > 0 {
			l.cfg.WrongCache(plan.Missing(missed))
		}
	}
	ctx, changes := follow(ctx)
	start := time.Now()
	err := l.apply(ctx, desired)
	l.cfg.Durations.Since(start)
	if ctx.Err() != nil {
		return 0
	}
	if changes.BlamesCache() {
		l.cfg.WrongCache(changes.Lines())
	} else if lines := changes.Unexpected(); len(lines) > 0 && was.IsApplied() && l.cfg.Drift != nil {
		l.cfg.Drift(lines)
	}
	l.mu.Lock()
	l.status.Tried, l.status.Err = number, err
	if err == nil {
		l.status.Applied, l.status.Failures = number, 0
	} else {
		l.status.Failures++
	}
	st := l.status
	if l.thorough && err == nil { // it had to wait for this pass
		l.poke()
	}
	l.mu.Unlock()
	l.report(was, st)
	if l.cfg.Done != nil {
		l.cfg.Done(st)
	}
	return l.next(st)
}

func (l *Loop[D]) apply(ctx context.Context, desired D) error {
	l.applying.Lock()
	defer l.applying.Unlock()
	return l.cfg.Apply(ctx, desired)
}

// Diff returns the changes that a pass would make now, without making them. ok is false if there is no desired state
// yet.
func (l *Loop[D]) Diff(ctx context.Context) (lines []string, ok bool, err error) {
	// The desired state is read after the wait, during which a pass may apply a newer one.
	l.applying.Lock()
	defer l.applying.Unlock()
	l.mu.Lock()
	desired, ok := l.latest, l.status.Wanted != 0
	l.mu.Unlock()
	if !ok {
		return nil, false, nil
	}
	ctx, p := plan.Dry(ctx)
	err = l.cfg.Apply(ctx, desired)
	return p.Lines(), true, err
}

func (l *Loop[D]) due() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isDue()
}

// isDue reports whether the desired state must be applied. The caller holds the lock.
func (l *Loop[D]) isDue() bool {
	return l.status.Wanted != 0 && (l.force || l.thorough || l.status.Wanted != l.status.Applied)
}

// report logs each new failure once, and the first success afterwards.
func (l *Loop[D]) report(was, is Status) {
	switch {
	case is.Err != nil && (was.Err == nil || was.Err.Error() != is.Err.Error()):
		l.cfg.Logger.Warn("cannot apply the desired state, trying again", "what", l.cfg.Name, "err", is.Err)
	case is.Err == nil && was.Err != nil:
		l.cfg.Logger.Info("applied the desired state again", "what", l.cfg.Name, "failures", was.Failures)
	}
}

// next returns the delay until the next attempt if nothing else causes one. After failures it doubles from MinRetry and
// is shortened by up to a quarter at random.
func (l *Loop[D]) next(st Status) time.Duration {
	if st.Failures == 0 {
		if l.cfg.Resync == 0 {
			return time.Hour
		}
		resync := l.cfg.Resync + lag.Grace() // regular checks give way on an overloaded host
		if l.cfg.Single || rand.N(4) > 0 {
			return pulse.In(resync)
		}
		return pulse.In(resync - min(pulse.Period, resync/8))
	}
	d := l.cfg.MaxRetry
	if st.Failures < 16 {
		d = min(d, l.cfg.MinRetry<<(st.Failures-1))
	}
	return d - rand.N(d/4+1)
}

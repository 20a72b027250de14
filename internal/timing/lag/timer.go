package lag

import (
	"context"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
)

// Timer is like time.Timer, but waits for the Grace after its duration.
type Timer struct {
	C chan struct{} // nil for AfterFunc

	fire  func()
	mu    sync.Mutex
	timer *time.Timer // nil if it has fired or was stopped
}

// NewTimer returns a timer that sends on C.
func NewTimer(d time.Duration) *Timer {
	t := &Timer{C: make(chan struct{}, 1)}
	t.fire = func() { t.C <- struct{}{} }
	t.Reset(d)
	return t
}

// AfterFunc returns a timer that calls f in a goroutine of its own.
func AfterFunc(d time.Duration, f func()) *Timer {
	t := &Timer{fire: func() { go f() }}
	t.Reset(d)
	return t
}

// WithTimeout is like context.WithTimeout, but uses a Timer. Only Err tells its timeout from a cancellation.
func WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	t := AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return ctx, func() { t.Stop(); cancel(nil) }
}

// Err is like ctx.Err, but also returns context.DeadlineExceeded for the timeout of WithTimeout.
func Err(ctx context.Context) error {
	if context.Cause(ctx) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

// Reset restarts the timer, and empties C.
func (t *Timer) Reset(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stop()
	var timer *time.Timer
	var granted time.Duration
	timer = time.AfterFunc(d, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.timer != timer {
			return
		}
		// The grace passes in steps, so that a further stall uses up only one of them.
		if step := min(Grace()-granted, pulse.Period); step > 0 {
			granted += step
			timer.Reset(step)
			return
		}
		t.timer = nil
		t.fire()
	})
	t.timer = timer
}

// Stop stops the timer, and empties C. It reports whether the timer was running.
func (t *Timer) Stop() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stop()
}

func (t *Timer) stop() bool {
	select {
	case <-t.C:
	default:
	}
	if t.timer == nil {
		return false
	}
	t.timer.Stop()
	t.timer = nil
	return true
}

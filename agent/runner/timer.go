package runner

import (
	"context"
	"errors"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A runner has one timer. Each step asks anew for the wake-ups that it needs, and the earliest one counts. A wait that
// has ended therefore leaves nothing to cancel.

const (
	minRetryDelay = 200 * time.Millisecond // after a failed step; doubled each time
	maxRetryDelay = 5 * time.Second
)

// run returns true when nothing of the task is left. If ctx ends first, it returns false and changes nothing.
func (r *runner) run(ctx context.Context) bool {
	defer r.stopGoroutines()
	failures := 0 // in a row
	for {
		next, err := r.step(ctx)
		switch {
		case errors.Is(err, errDropped):
			return true
		case ctx.Err() != nil:
			return false
		case err != nil:
			r.cfg.Logger.Warn("task: trying again", "task", model.ShortID(r.id), "err", err)
			next = earlier(next, time.Now().Add(min(maxRetryDelay, minRetryDelay<<min(failures, 8))))
			failures++
		default:
			failures = 0
		}
		if !r.sleepUntil(ctx, next) {
			return false
		}
	}
}

// sleepUntil returns at next, unless that is zero. It returns earlier if the runner is woken, or if the sockets of a
// starting workload have changed. It returns false if ctx ends.
func (r *runner) sleepUntil(ctx context.Context, next time.Time) bool {
	for {
		at := earlier(next, r.sockets.nextReading)
		var timer <-chan time.Time
		if !at.IsZero() {
			timer = time.After(time.Until(at))
		}
		select {
		case <-ctx.Done():
			return false
		case <-r.wake:
			return true
		case <-timer:
		}
		if at.Equal(next) || r.sockets.poll(time.Now()) {
			return true
		}
	}
}

// stepAgainIn asks for the next step within a delay. Only a step may call it.
func (r *runner) stepAgainIn(delay time.Duration) {
	r.nextStep = earlier(r.nextStep, time.Now().Add(delay))
}

// earlier returns the earlier of two times, of which the zero time means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// stopwatch measures a wait across steps. The zero value is not running.
type stopwatch struct{ since time.Time }

// elapsed starts the stopwatch unless it is running, and returns the time since its start.
func (s *stopwatch) elapsed() time.Duration {
	if s.since.IsZero() {
		s.since = time.Now()
	}
	return time.Since(s.since)
}

func (s *stopwatch) reset() { s.since = time.Time{} }

// waits has a stopwatch for each wait that is limited, or reported after a while.
type waits struct {
	client      stopwatch // a one-off task waits for its client
	blocked     stopwatch // a fault keeps the sandbox from being created
	tunnelRoute stopwatch // a sidecar's owner has a tunnel device, but no default route into it
	gossip      stopwatch // the node drains the task by itself
	balancers   stopwatch // the node's own balancers may still select the task
	death       stopwatch // the workload was killed, or is exiting
}

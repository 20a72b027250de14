package manager

import (
	"context"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/logclock"
	"github.com/swarmnet/swarmnet/manager/state"
)

// clock connects the time of the log with the clocks of this host.
type clock struct {
	mu   sync.Mutex
	log  logclock.Clock
	read func() logclock.Reading
}

func newClock() *clock {
	start := time.Now()
	return &clock{read: func() logclock.Reading {
		now := time.Now()
		return logclock.Reading{Wall: now, Monotonic: now.Sub(start)}
	}}
}

// with calls f with the clock locked.
func (c *clock) with(f func(*logclock.Clock, logclock.Reading)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.log, c.read())
}

// Stamp gives proposals the time of this leader. The first one gets the step of its clock.
func (r *replica) Stamp(term uint64, proposals [][]byte, appendAll func([][]byte) error) (err error) {
	r.clock.with(func(c *logclock.Clock, now logclock.Reading) {
		step := c.Step(term, now)
		stamped := make([][]byte, len(proposals))
		b := state.Batch{At: now.Wall, ClockStep: step, Level: r.view().Level()}
		for i, p := range proposals {
			stamped[i] = state.Restamp(p, b)
			b.ClockStep = 0
		}
		if err = appendAll(stamped); err == nil {
			c.Appended(step)
		}
	})
	return err
}

// planClock is the time of the planners during one term.
type planClock struct {
	m     *Manager
	term  uint64
	steps uint64    // the view certainly has this many
	since time.Time // the start of the term, or the last step
}

// read returns the state and a time that may be compared with it. After a step, it waits until the state has followed.
func (p *planClock) read(ctx context.Context) (view *state.State, now time.Time, err error) {
	for {
		var step time.Duration
		var steps uint64
		view = p.m.View()
		p.m.replica.clock.with(func(c *logclock.Clock, r logclock.Reading) {
			now, step, steps = r.Wall, c.Step(p.term, r), c.Steps()
		})
		if step == 0 && steps == p.steps {
			if p.since.IsZero() {
				p.since = now
			}
			return view, now, nil
		}
		if !p.since.IsZero() {
			p.m.log.Warn("the clock of this host has jumped: waits for lost nodes start again")
			p.since = time.Time{}
		}
		// This entry carries the step, or follows the one that does.
		empty := state.Restamp(nil, state.Batch{At: now})
		if _, err := p.m.proposeEntry(ctx, p.m.node.Load(), empty); err != nil {
			return nil, now, err
		}
		p.steps = steps
	}
}

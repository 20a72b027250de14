package manager

import (
	"context"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/logclock"
	"github.com/swarmnet/swarmnet/manager/state"
)

// lockedClock relates the time in the Raft log to the clocks of this host, for concurrent users. A step is a jump of
// the leader's wall clock, which the next entry records so that the state can shift its times: see package logclock.
type lockedClock struct {
	mu       sync.Mutex
	logTime  logclock.Clock
	readHost func() logclock.Reading // reads the wall clock and the monotonic clock
}

func newLockedClock() *lockedClock {
	start := time.Now()
	return &lockedClock{readHost: func() logclock.Reading {
		now := time.Now()
		return logclock.Reading{Wall: now, Monotonic: now.Sub(start)}
	}}
}

// withLock locks the clock, and calls f with it and a new reading of the host's clocks.
func (c *lockedClock) withLock(f func(*logclock.Clock, logclock.Reading)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.logTime, c.readHost())
}

// readSteps returns the wall time, the step that the leader of a term has yet to record, and the number of steps that
// this manager has appended to the log. pending is 0 if the clock has not jumped.
func (c *lockedClock) readSteps(term uint64) (now time.Time, pending time.Duration, appended uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.readHost()
	pending = c.logTime.Step(term, r)
	return r.Wall, pending, c.logTime.Steps()
}

// Stamp implements raftnode.Stamper. It writes this leader's time into the proposals. If its clock has jumped, the
// first proposal also records that step.
func (r *replica) Stamp(term uint64, proposals [][]byte, appendAll func([][]byte) error) error {
	c := r.clock
	c.mu.Lock()
	defer c.mu.Unlock()

	now := c.readHost()
	step := c.logTime.Step(term, now)
	stamped := make([][]byte, len(proposals))
	b := state.Batch{At: now.Wall, ClockStep: step, Level: r.view().Level()}
	for i, p := range proposals {
		stamped[i] = state.Restamp(p, b)
		b.ClockStep = 0 // the state must apply the step only once
	}
	if err := appendAll(stamped); err != nil {
		return err
	}
	c.logTime.Appended(step)
	return nil
}

// planClock gives the planners the state and the time during one term as the leader.
type planClock struct {
	m            *Manager
	term         uint64
	appliedSteps uint64    // the number of this manager's steps that the state is known to have applied
	steadySince  time.Time // the first reading since the start of the term or the last step; zero until then
}

// readViewAndTime returns the state, and a time that may be compared with the times in it. If the clock has jumped, it
// first waits until the state has applied that step.
func (p *planClock) readViewAndTime(ctx context.Context) (*state.State, time.Time, error) {
	for {
		// Read the view first, so that it cannot contain a step that happened after the time was read.
		view := p.m.View()
		now, pendingStep, appendedSteps := p.m.replica.clock.readSteps(p.term)
		stateIsCurrent := pendingStep == 0 && appendedSteps == p.appliedSteps
		if stateIsCurrent {
			if p.steadySince.IsZero() {
				p.steadySince = now
			}
			return view, now, nil
		}

		if !p.steadySince.IsZero() {
			p.m.log.Warn("the clock of this host has jumped: waits for lost nodes start again")
			p.steadySince = time.Time{}
		}
		// Commit an empty entry. Either Stamp puts the step into it, or it follows the entry that has the step. So
		// once it is applied, the step is, too.
		empty := state.Restamp(nil, state.Batch{At: now})
		if _, err := p.m.proposeEntry(ctx, p.m.node.Load(), nil, empty); err != nil {
			return nil, now, err
		}
		// If Stamp has put a step into that entry, the count has risen again, and the loop takes another round.
		p.appliedSteps = appendedSteps
	}
}

// Package logclock keeps the waits in the managers' state independent of wall clocks.
//
// The state has calendar times, which come from log entries. The leader writes its own time into each entry, so the
// clocks of followers do not matter. That time can still jump: if the leader's clock is set, or another manager takes
// over. The leader measures each such step against its monotonic clock, and records it in the next entry. The state
// then moves its running waits by as much.
package logclock

import "time"

// tolerance is the largest difference that is not a step. It covers the delay with which followers apply an entry.
const tolerance = 500 * time.Millisecond

// Reading is one moment on both clocks of a host.
type Reading struct {
	Wall      time.Time
	Monotonic time.Duration
}

// origin returns the wall time at which the monotonic clock was zero. Only a step changes it.
func (r Reading) origin() time.Time { return r.Wall.Round(0).Add(-r.Monotonic) }

// Clock is the time of the log, as one manager knows it. Before it has seen an entry, it trusts the wall clock.
type Clock struct {
	applied time.Time // the origin by the last applied entry
	term    uint64    // the last in which this manager has led
	written time.Time // the origin of the entries that it writes in that term
	steps   uint64
}

// Applied records the time of an entry. For a snapshot, that is its last change, or zero if it is empty.
func (c *Clock) Applied(at time.Time, r Reading) {
	c.applied = time.Time{}
	if !at.IsZero() {
		c.applied = Reading{at, r.Monotonic}.origin()
	}
}

// Now returns the time to compare the applied state with. It lags by the age that the last entry had when it was
// applied, so waits never end early.
func (c *Clock) Now(r Reading) time.Time {
	if c.applied.IsZero() {
		return r.Wall
	}
	return c.applied.Add(r.Monotonic)
}

// Step returns the step that the leader must record in an entry with the time r.Wall, or 0. The leader must have
// applied all entries of earlier terms.
func (c *Clock) Step(term uint64, r Reading) time.Duration {
	if term > c.term {
		c.term, c.written = term, Reading{c.Now(r), r.Monotonic}.origin()
	}
	if step := r.origin().Sub(c.written); step.Abs() > tolerance {
		return step
	}
	return 0
}

// Appended records that an entry with a result of Step is in the leader's log.
func (c *Clock) Appended(step time.Duration) {
	if step != 0 {
		c.written = c.written.Add(step)
		c.steps++
	}
}

// Steps returns the number of steps that this manager has appended.
func (c *Clock) Steps() uint64 { return c.steps }

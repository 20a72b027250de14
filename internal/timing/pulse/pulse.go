// Package pulse aligns the timers of this process, because an idle process spends more time on waking up than on its
// work.
package pulse

import (
	"sync/atomic"
	"time"
)

// Period is the time between two shared wake-ups. Their phase differs between processes, so that nodes do not wake at
// the same time.
const Period = 500 * time.Millisecond

var (
	start = time.Now()
	phase atomic.Int64 // time from start to the first shared wake-up, in nanoseconds
)

// Join aligns the shared wake-ups with an external timer that starts now. Its period must divide Period, or be a
// multiple of it.
func Join() { phase.Store(int64(time.Since(start))) }

// In returns the delay for a timer that should fire within d: the time to the last shared wake-up within d, or d if
// there is none. If d is a multiple of Period and the timer is always reset to In(d), its period is d.
func In(d time.Duration) time.Duration {
	return in(time.Since(start)-time.Duration(phase.Load()), d)
}

// in computes In. age is the time since a shared wake-up. It is negative before one.
func in(age, d time.Duration) time.Duration {
	over := (age + d) % Period
	if over < 0 {
		over += Period
	}
	if over < d {
		return d - over
	}
	return d
}

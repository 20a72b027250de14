package runner

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
)

const (
	// minListenPause is the shortest pause between two checks of the sockets.
	minListenPause = 10 * time.Millisecond
	// maxCountPause is the longest pause between two readings of their counts.
	maxCountPause = 25 * time.Millisecond
	// maxListenPause is the longest pause between two listings.
	maxListenPause = 500 * time.Millisecond
)

// listenPause returns a pause that prolongs a start by a twentieth at most.
func listenPause(age time.Duration) time.Duration {
	return min(max(minListenPause, age/20), maxListenPause)
}

// socketWatch decides when the sockets of a starting workload are listed again. The kernel has no event for a new
// listener, and a listing is costly. So the watch polls the counts of sockets, and asks for a listing when they change.
// All times are ages of the workload.
type socketWatch struct {
	startedAt time.Time // of the workload
	counts    hostport.Counts
	listedAt  time.Duration
	// A change uses up a credit, and one is added per listenPause. That bounds the listings if the counts change all
	// the time, as for a busy client, or in the host's namespace.
	credits      int
	nextCreditAt time.Duration
}

// step takes the current counts, and reports whether the sockets must be listed.
func (w *socketWatch) step(age time.Duration, counts hostport.Counts) (mustList bool) {
	if age >= w.nextCreditAt {
		w.credits++
		w.nextCreditAt = max(w.nextCreditAt, age-maxCountPause) + listenPause(age) // a late reading loses no credit
	}
	changed := counts != w.counts && w.credits > 0
	outdated := age-w.listedAt >= maxListenPause // the counts stay equal if a listener replaces another socket
	timedOut := w.listedAt < listenTimeout && age >= listenTimeout
	if !changed && !outdated && !timedOut {
		return false
	}
	if changed {
		w.credits--
	}
	w.counts = counts
	w.listedAt = age
	return true
}

// countPause returns the time until the next reading of the counts. It ends at a multiple of the period, so that all
// starting tasks share one wake-up.
func countPause(now time.Time, age time.Duration) time.Duration {
	period := maxCountPause
	if listenPause(age) < maxCountPause {
		period = minListenPause
	}
	return now.Truncate(period).Add(period).Sub(now)
}

// socketPoller runs a socketWatch between the steps of a runner, because a reading costs much less than a step.
type socketPoller struct {
	nextReading time.Time // zero while it is stopped
	watch       socketWatch
	counter     hostport.Counter
	// zeroAge is the start of the workload on the monotonic clock, because the wall clock may be set back.
	zeroAge time.Time
}

// start begins the readings, unless they are under way. They end by themselves after maxListenPause at most.
func (p *socketPoller) start(workload executor.Status, now time.Time) {
	if !p.nextReading.IsZero() {
		return
	}
	if !p.watch.startedAt.Equal(workload.StartedAt) {
		// The first counts differ from zero if there is any socket, so one that is newer than the caller's listing is seen.
		p.watch = socketWatch{startedAt: workload.StartedAt}
	}
	age := max(now.Sub(workload.StartedAt), p.watch.listedAt)
	p.zeroAge = now.Add(-age)
	p.counter = hostport.OpenCounter(workload.PID)
	p.nextReading = now.Add(countPause(now, age))
}

// poll takes the reading that is due. If the sockets must be listed again, it stops the poller.
func (p *socketPoller) poll(now time.Time) (mustList bool) {
	age := now.Sub(p.zeroAge)
	if p.watch.step(age, p.counter.Read()) {
		p.stop()
		return true
	}
	p.nextReading = now.Add(countPause(now, age))
	return false
}

func (p *socketPoller) stop() {
	if !p.nextReading.IsZero() {
		p.counter.Close()
		p.nextReading = time.Time{}
	}
}

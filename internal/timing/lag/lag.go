// Package lag measures how late this process runs, so that it does not blame its peers for its own delays. If the CPUs
// are saturated or the machine was paused, a timeout may expire while the answer waits to be read.
//
// It is only for timeouts that declare a peer dead. A lease must end on time: see package boottime.
package lag

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const (
	// harmless is the delay up to which all timeouts have enough margin.
	harmless = 100 * time.Millisecond
	// factor is the grace for each unit of delay. A request and its answer need several wake-ups, and each may be late.
	factor = 8
	// MaxGrace limits the grace, so that an overloaded process still notices a dead peer.
	MaxGrace = 5 * time.Second
	// samples is the number of wake-ups for which a delay counts.
	samples = 20
)

// Meter records the delays of a timer.
type Meter struct {
	mu     sync.Mutex
	due    time.Time // of the next wake-up
	delays [samples]time.Duration
}

var current atomic.Pointer[Meter]

// Start returns the meter of this process. The process counts as stalled until Run is called.
func Start() *Meter {
	m := &Meter{due: time.Now()}
	current.Store(m)
	return m
}

// Stop removes the meter. Without one there is no grace.
func (m *Meter) Stop() { current.CompareAndSwap(m, nil) }

// Run measures until ctx ends. It logs delays that cause the longest grace, at most once a minute.
func (m *Meter) Run(ctx context.Context, log *slog.Logger) {
	var logged time.Time
	for i := 0; ; i = (i + 1) % samples {
		m.mu.Lock()
		now := time.Now()
		delay, due := now.Sub(m.due), now.Add(pulse.In(pulse.Period))
		m.delays[i], m.due = delay, due
		m.mu.Unlock()
		if factor*delay >= MaxGrace && now.Sub(logged) >= time.Minute {
			logged = now
			log.Info("the daemon runs late: its host is overloaded or was paused", "by", delay.Round(time.Millisecond))
		}
		if !wake.Sleep(ctx, time.Until(due)) {
			return
		}
	}
}

// Grace returns the time that a peer gets after its timeout has expired. It is 0 while this process runs on time.
func Grace() time.Duration {
	m := current.Load()
	if m == nil {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	worst := time.Since(m.due) // after a stall, the caller may wake before Run does
	for _, d := range m.delays {
		worst = max(worst, d)
	}
	if worst <= harmless {
		return 0
	}
	return min(factor*worst, MaxGrace)
}

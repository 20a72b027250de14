package manager

import (
	"log/slog"
	"sync"

	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/internal/util/series"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// notableLimits bound the events that outlast the ring. The room is in bytes.
var notableLimits = series.Limits{Room: 2 << 20, Ends: 10}

// evidence has what explains a failure later: the events that are not routine, and the number of failed tasks.
type evidence struct {
	log *slog.Logger

	mu       sync.Mutex
	notable  series.History[state.Event]
	failures map[model.ServiceID]uint64
}

func newEvidence() *evidence {
	return &evidence{log: slog.New(slog.DiscardHandler), failures: map[model.ServiceID]uint64{}}
}

// noteChange logs and counts a failed task. Only the leader does so, so that a replayed log adds nothing.
func (ev *evidence) noteChange(c state.Change, o *state.Outcome, leading bool) {
	if o == nil {
		return
	}
	ev.mu.Lock()
	defer ev.mu.Unlock()
	if s, ok := c.Before.(model.Service); ok && c.After == nil {
		delete(ev.failures, s.ID)
	}
	if !leading || !o.Failure {
		return
	}
	if t, ok := c.After.(model.Task); ok && !t.Standalone() {
		ev.failures[t.Service]++
		ev.log.Warn("a task has failed", "service", t.ServiceName, "task", t.Name(), "on", o.Node,
			"exit", o.ExitCode, "cause", o.Cause, "detail", o.Summary)
	}
}

func (ev *evidence) keep(events []ringEntry[state.Event]) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	for _, entry := range events {
		if e := entry.value; e.Outcome != nil {
			ev.notable.Add(e, e.Outcome.Topic, e.At, e.Size(), notableLimits)
		}
	}
}

// collect also adds the zeros, because Prometheus would not see the first failure as an increase.
func (ev *evidence) collect(s *metrics.Scrape, v *state.State) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	for service := range v.Services() {
		if !service.Removing && !service.Spec.IsRun() {
			s.Add(metrics.ServiceTaskFailures, float64(ev.failures[service.ID]), service.Spec.Name)
		}
	}
}

// NotableEvents returns the remembered events up to a revision that are not routine. They reach further back than
// Changes.
func (m *Manager) NotableEvents(upTo uint64) (events []state.Event) {
	ev := m.replica.evidence
	ev.mu.Lock()
	defer ev.mu.Unlock()
	for e := range ev.notable.All() {
		if e.Revision <= upTo {
			events = append(events, e)
		}
	}
	return events
}

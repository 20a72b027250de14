package store

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/util/series"
)

// Event is a local.Event with its time and number. The numbers start at 1 with the daemon and have no gaps.
type Event struct {
	local.Event
	At     time.Time
	Number uint64
	From   string // the user that requested it, if known
}

// remembered is the minimum number of events that are kept without gaps.
const remembered = 1024

// olderLimits count the events that are kept beyond those.
var olderLimits = series.Limits{Room: 1024, Ends: 8}

// history has the last events. It is protected by the store's lock.
type history struct {
	events []Event
	older  series.History[Event]
	last   uint64
}

func (h *history) add(events []local.Event, at time.Time, from string) {
	for _, e := range events {
		h.last++
		h.events = append(h.events, Event{e, at, h.last, from})
	}
	if len(h.events) > 2*remembered { // so that each event is moved once on average
		cut := len(h.events) - remembered
		for _, e := range h.events[:cut] {
			h.older.Add(e, e.topic(), e.At, 1, olderLimits)
		}
		h.events = append([]Event(nil), h.events[cut:]...)
	}
}

// topic is the same for all events of a crash loop.
func (e Event) topic() string {
	if e.Sandbox != nil && e.Sandbox.ServiceID != "" {
		return string(e.Sandbox.ServiceID)
	}
	return e.Kind + " " + e.ID + " " + e.Actor
}

// Events returns the stored events after a number, the number of the last event, and a channel that is closed at the
// next change.
func (s *Store) Events(after uint64) (events []Event, last uint64, more <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.history.events
	first := len(all)
	for first > 0 && all[first-1].Number > after {
		first--
	}
	if first == 0 {
		for e := range s.history.older.All() {
			if e.Number > after {
				events = append(events, e)
			}
		}
	}
	return append(events, all[first:]...), s.history.last, s.changed
}

// Tell adds events that do not come from an operation.
func (s *Store) Tell(events ...local.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history.add(events, time.Now(), "")
	close(s.changed)
	s.changed = make(chan struct{})
}

// LastEvent returns the number of the last event.
func (s *Store) LastEvent() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history.last
}

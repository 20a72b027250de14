package store

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/local"
)

// Event is a local.Event with its time and number. The numbers start at 1 with the daemon and have no gaps.
type Event struct {
	local.Event
	At     time.Time
	Number uint64
	From   string // the user that requested it, if known
}

// remembered is the minimum number of events that are kept.
const remembered = 1024

// history has the last events. It is protected by the store's lock.
type history struct {
	events []Event
	last   uint64
}

func (h *history) add(events []local.Event, at time.Time, from string) {
	for _, e := range events {
		h.last++
		h.events = append(h.events, Event{e, at, h.last, from})
	}
	if len(h.events) > 2*remembered { // so that each event is moved once on average
		h.events = append([]Event(nil), h.events[len(h.events)-remembered:]...)
	}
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
	return append([]Event(nil), all[first:]...), s.history.last, s.changed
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

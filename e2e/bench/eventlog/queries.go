package eventlog

import (
	"slices"
	"time"
)

// Tasks returns the Listening event of each task, the oldest first.
func (l Log) Tasks() []Event {
	return slices.DeleteFunc(slices.Clone(l), func(e Event) bool { return e.Kind != Listening })
}

// ReachedBy returns the time at which the last of some nodes first connected to a task. ok is false if one has not.
func (l Log) ReachedBy(nodes []string, addr string) (at time.Time, ok bool) {
	for _, node := range nodes {
		events := l.observed(node, addr)
		i := slices.IndexFunc(events, func(e Event) bool { return e.Kind == Reached })
		if i < 0 {
			return time.Time{}, false
		}
		at = later(at, events[i].At)
	}
	return at, true
}

// DroppedBy returns the time since which none of some nodes resolves a task. ok is false if one still does, or
// never did.
func (l Log) DroppedBy(nodes []string, addr string) (at time.Time, ok bool) {
	for _, node := range nodes {
		changes := l.answerChanges(node, addr)
		if len(changes) == 0 {
			return time.Time{}, false
		}
		last := changes[len(changes)-1]
		if last.Kind != Dropped {
			return time.Time{}, false
		}
		at = later(at, last.At)
	}
	return at, true
}

// CameBack reports whether one of some nodes has dropped a task after a time, and then resolved it again.
func (l Log) CameBack(nodes []string, addr string, since time.Time) bool {
	for _, node := range nodes {
		dropped := false
		for _, e := range l.answerChanges(node, addr) {
			if dropped && e.Kind == Resolved {
				return true
			}
			dropped = e.Kind == Dropped && e.At.After(since)
		}
	}
	return false
}

func (l Log) observed(node, addr string) (events []Event) {
	for _, e := range l {
		if e.Node == node && e.Addr == addr {
			events = append(events, e)
		}
	}
	return events
}

func (l Log) answerChanges(node, addr string) []Event {
	return slices.DeleteFunc(l.observed(node, addr), func(e Event) bool { return e.Kind != Resolved && e.Kind != Dropped })
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

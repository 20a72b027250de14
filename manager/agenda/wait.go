package agenda

import (
	"slices"
	"time"
)

// Wait is what a look depends on, beyond what every look does (see Topic).
type Wait struct {
	due    time.Time
	topics []Topic
	// The look holds while the revision that all nodes have acknowledged is at least heard, and below unheard if that
	// is not zero.
	heard, unheard uint64
}

// Until asks for another look at a time.
func (w *Wait) Until(t time.Time) { w.due = Earlier(w.due, t) }

// On asks for another look after a change of the topics.
func (w *Wait) On(topics ...Topic) {
	for _, t := range topics {
		if !slices.Contains(w.topics, t) {
			w.topics = append(w.topics, t)
		}
	}
}

// Heard reports whether a revision is acknowledged, and asks for another look when the answer changes.
func (w *Wait) Heard(revision, acknowledged uint64) bool {
	if revision <= acknowledged {
		w.heard = max(w.heard, revision, 1)
		return true
	}
	if w.unheard == 0 || revision < w.unheard {
		w.unheard = revision
	}
	return false
}

func (w *Wait) listens() bool { return w.heard != 0 || w.unheard != 0 }

func (w *Wait) empty() bool { return w.due.IsZero() && len(w.topics) == 0 && !w.listens() }

// Earlier returns the earlier of two times. Zero stands for never.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

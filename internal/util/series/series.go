// Package series keeps a bounded history of events in which repetitions, such as those of a crash loop, do not displace
// the rest. A series consists of events with the same topic and no long pause between them.
package series

import (
	"iter"
	"maps"
	"slices"
	"time"
)

// pause ends a series. It is longer than the longest pause between two pulls of an image.
const pause = 15 * time.Minute

// History holds values in the order of their arrival. If it is full, it drops the middle of each long series, and only
// then the oldest values. It is not safe for concurrent use.
type History[T any] struct {
	entries []entry[T]
	open    map[string]*run // the last series of each topic
	size    int
}

// Limits bound a History.
type Limits struct {
	Room int // the sum of all sizes
	Ends int // the number of values that a long series keeps at each end
}

type run struct {
	began, last time.Time
	added, kept int
}

type entry[T any] struct {
	value       T
	run         *run
	index, size int
}

// Place is the position of a value in its series.
type Place struct {
	First, Last bool
	Began       time.Time
}

// Add appends a value of a positive size.
func (h *History[T]) Add(value T, topic string, at time.Time, size int, l Limits) {
	if h.open == nil {
		h.open = map[string]*run{}
	}
	r := h.open[topic]
	if r == nil || at.Sub(r.last) > pause {
		r = &run{began: at}
		h.open[topic] = r
	}
	h.entries = append(h.entries, entry[T]{value, r, r.added, size})
	h.size += size
	r.last = at
	r.added++
	r.kept++
	if h.size > l.Room {
		h.shrink(l)
	}
}

// shrink frees at least an eighth of the room, so that it runs seldom.
func (h *History[T]) shrink(l Limits) {
	h.drop(func(e entry[T]) bool { return e.index >= l.Ends && e.index < e.run.added-l.Ends })
	h.drop(func(entry[T]) bool { return h.size > l.Room-l.Room/8 })
	maps.DeleteFunc(h.open, func(_ string, r *run) bool { return r.kept == 0 })
}

func (h *History[T]) drop(unwanted func(entry[T]) bool) {
	h.entries = slices.DeleteFunc(h.entries, func(e entry[T]) bool {
		if !unwanted(e) {
			return false
		}
		h.size -= e.size
		e.run.kept--
		return true
	})
}

// All iterates over the values, the oldest first.
func (h *History[T]) All() iter.Seq2[T, Place] {
	return func(yield func(T, Place) bool) {
		for _, e := range h.entries {
			if !yield(e.value, Place{First: e.index == 0, Last: e.index == e.run.added-1, Began: e.run.began}) {
				return
			}
		}
	}
}

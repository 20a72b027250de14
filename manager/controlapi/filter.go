package controlapi

import (
	"iter"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
)

// A filter has several values, of which an object must match one. Without values, every object matches.

func matches[T comparable](values []T, v T) bool {
	return len(values) == 0 || slices.Contains(values, v)
}

// prefixes are the values of a filter. A text is looked up once for each of their lengths, however many they are.
type prefixes struct {
	values  set[string]
	lengths []int
}

func prefixesOf(values []string) prefixes {
	p := prefixes{values: setOf(values)}
	for _, v := range values {
		p.lengths = append(p.lengths, len(v))
	}
	slices.Sort(p.lengths)
	p.lengths = slices.Compact(p.lengths)
	return p
}

// begin reports whether a text begins with one of the prefixes.
func (p prefixes) begin(text string) bool {
	fitting, _ := slices.BinarySearch(p.lengths, len(text)+1)
	return slices.ContainsFunc(p.lengths[:fitting], func(n int) bool { return p.values[text[:n]] })
}

func (p prefixes) match(text string) bool { return len(p.values) == 0 || p.begin(text) }

// matchesLabel compares labels with values in the form KEY or KEY=VALUE.
func matchesLabel(wanted []string, labels map[string]string) bool {
	return len(wanted) == 0 || state.HasLabel(labels, wanted)
}

func filter[T any](all iter.Seq[T], keep func(T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		for v := range all {
			if keep(v) && !yield(v) {
				return
			}
		}
	}
}

// copies returns the objects that pass a filter. The others are not copied.
func copies[T any](all iter.Seq[*T], keep func(*T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		for v := range filter(all, keep) {
			if !yield(*v) {
				return
			}
		}
	}
}

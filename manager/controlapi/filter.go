package controlapi

import (
	"iter"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/manager/state"
)

// A filter has several values, of which an object must match one. Without values, every object matches.

func matches[T comparable](values []T, v T) bool {
	return len(values) == 0 || slices.Contains(values, v)
}

func matchesPrefix(prefixes []string, s string) bool {
	return len(prefixes) == 0 || slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}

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

package ops

import (
	"slices"
	"strings"
)

// MatchFilter reports whether an object passes the values of one filter key. Labels and bounds must all match. For
// other keys one value is enough. As in Docker, that includes label!, which spares only objects with all its labels.
func MatchFilter(key string, values []string, match func(value string) bool) bool {
	switch key {
	case "label", "node.label", "since", "before":
		return !slices.ContainsFunc(values, func(v string) bool { return !match(v) })
	}
	return len(values) == 0 || slices.ContainsFunc(values, match)
}

// HasLabel reports whether labels match the value of a filter, which is NAME or NAME=VALUE.
func HasLabel(labels map[string]string, want string) bool {
	k, v, hasValue := strings.Cut(want, "=")
	got, ok := labels[k]
	return ok && (!hasValue || got == v)
}

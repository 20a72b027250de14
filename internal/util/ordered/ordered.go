// Package ordered converts, compares and merges ordered lists in one pass. The desired state of a node has long lists
// that change little at a time.
package ordered

import "slices"

// Splice replaces the items of was by those of is in an ordered list. ok is false if an item of was is missing, or if
// another item is in the place of a new one.
func Splice[T any](whole, was, is []T, compare func(a, b T) int, equal func(a, b T) bool) (out []T, ok bool) {
	if len(was) == 0 && len(is) == 0 {
		return whole, true
	}
	out = slices.Grow(out, max(0, len(whole)-len(was)+len(is)))
	for len(was) > 0 || len(is) > 0 {
		// The items before the next one of both lists are copied at once.
		next := is
		if len(is) == 0 || len(was) > 0 && compare(was[0], is[0]) <= 0 {
			next = was
		}
		at, found := slices.BinarySearchFunc(whole, next[0], compare)
		out, whole = append(out, whole[:at]...), whole[at:]
		if len(was) > 0 && compare(was[0], next[0]) == 0 {
			if !found || !equal(was[0], whole[0]) {
				return nil, false
			}
			was, whole = was[1:], whole[1:]
			continue
		}
		if found {
			return nil, false
		}
		out, is = append(out, is[0]), is[1:]
	}
	return append(out, whole...), true
}

// Differ returns the items that are in only one of two ordered lists.
func Differ[T comparable](a, b []T, compare func(a, b T) int) (onlyA, onlyB []T) {
	if Same(a, b) {
		return nil, nil
	}
	for len(a) > 0 && len(b) > 0 {
		if a[0] == b[0] { // usually they are equal
			a, b = a[1:], b[1:]
			continue
		}
		switch c := compare(a[0], b[0]); {
		case c < 0:
			onlyA, a = append(onlyA, a[0]), a[1:]
		case c > 0:
			onlyB, b = append(onlyB, b[0]), b[1:]
		default:
			onlyA, onlyB, a, b = append(onlyA, a[0]), append(onlyB, b[0]), a[1:], b[1:]
		}
	}
	return append(onlyA, a...), append(onlyB, b...)
}

// Same reports whether two slices have the same length and memory.
func Same[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// EqualLists reports whether two slices are equal. It is fast if they share memory.
func EqualLists[T comparable](a, b []T) bool { return Same(a, b) || slices.Equal(a, b) }

// Equal is == as a function, for Splice.
func Equal[T comparable](a, b T) bool { return a == b }

// Map returns the results of f for the elements of a list, in their order.
func Map[T, R any](list []T, f func(T) R) []R {
	out := make([]R, len(list))
	for i, v := range list {
		out[i] = f(v)
	}
	return out
}

// Convert is like Map, and stops at the first error.
func Convert[M, V any](list []M, convert func(M) (V, error)) ([]V, error) {
	out := make([]V, len(list))
	for i, m := range list {
		var err error
		if out[i], err = convert(m); err != nil {
			return nil, err
		}
	}
	return out, nil
}

package ordered

import (
	"iter"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Pairs yields the items of two ordered lists, those with the same key together. An item that a list lacks is nil.
func Pairs[T any](a, b []T, compare func(a, b T) int) iter.Seq2[*T, *T] {
	return func(yield func(*T, *T) bool) {
		for len(a) > 0 || len(b) > 0 {
			c := len(b) - len(a)
			if len(a) > 0 && len(b) > 0 {
				c = compare(a[0], b[0])
			}
			var x, y *T
			if c <= 0 {
				x, a = &a[0], a[1:]
			}
			if c >= 0 {
				y, b = &b[0], b[1:]
			}
			if !yield(x, y) {
				return
			}
		}
	}
}

// Patch applies the difference between was and is to an ordered list. Unlike Splice, it ignores items that are equal in
// both. If inner is not nil, it patches each item that differs, so was and is need only have a part of its content.
func Patch[T any](
	whole, was, is []T, compare func(a, b T) int, equal func(a, b T) bool, inner func(whole, was, is T) (T, bool),
) (out []T, ok bool) {
	var drop, add []T
	for a, b := range Pairs(was, is, compare) {
		switch {
		case a == nil:
			add = append(add, *b)
		case b == nil:
			drop = append(drop, *a)
		case equal(*a, *b):
		case inner == nil:
			drop, add = append(drop, *a), append(add, *b)
		default:
			at, found := slices.BinarySearchFunc(whole, *a, compare)
			if !found {
				return nil, false
			}
			patched, ok := inner(whole[at], *a, *b)
			if !ok {
				return nil, false
			}
			drop, add = append(drop, whole[at]), append(add, patched)
		}
	}
	return Splice(whole, drop, add, compare, equal)
}

// PatchValues is Patch for items that == compares.
func PatchValues[T comparable](whole, was, is []T, compare func(a, b T) int) (out []T, ok bool) {
	return Patch(whole, was, is, compare, Equal, nil)
}

// EqualFields is reflect.DeepEqual, but fast for copies. It is for the remaining fields of structs whose lists the caller
// has compared and cleared, so that no field can be forgotten.
func EqualFields[T any](a, b *T) bool { return model.Copies(a, b) || deepEqual(*a, *b) }

// deepEqual takes values, so that those of its caller stay on the stack.
func deepEqual[T any](a, b T) bool { return reflect.DeepEqual(a, b) }

package ordered

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// SortBy sorts a list by a key. Elements with equal keys keep their order.
func SortBy[T any](s []T, key func(T) string) {
	type keyed struct {
		key  string
		item *T
	}
	items, all := slices.Clone(s), make([]keyed, len(s))
	for i := range items {
		all[i] = keyed{key(items[i]), &items[i]}
	}
	slices.SortStableFunc(all, func(a, b keyed) int { return strings.Compare(a.key, b.key) })
	for i, k := range all {
		s[i] = *k.item
	}
}

// NaturalKey returns a sort key that orders n2 before n10, by padding numbers.
func NaturalKey(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); {
		j := i
		for j < len(s) && unicode.IsDigit(rune(s[j])) {
			j++
		}
		if j > i {
			fmt.Fprintf(&b, "%020s", s[i:j])
			i = j
			continue
		}
		b.WriteByte(s[i])
		i++
	}
	return b.String()
}

package ordered

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// SortBy sorts a list by a key. Elements with equal keys keep their order.
func SortBy[T any](s []T, key func(T) string) {
	slices.SortStableFunc(s, func(a, b T) int { return strings.Compare(key(a), key(b)) })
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

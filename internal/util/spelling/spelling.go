// Package spelling helps to find the word that a user has mistyped.
package spelling

import (
	"slices"
	"strings"
)

// Distance returns the Levenshtein distance of a and b.
func Distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// Hint returns ": did you mean NAME?" with the name that is nearest to word, or "" if none is near.
func Hint(word string, names []string) string {
	hint, limit := "", min(3, len(word))
	for _, name := range slices.Sorted(slices.Values(names)) {
		if name == word || len(word) > len(name)+limit {
			continue
		}
		if d := Distance(strings.ToLower(word), strings.ToLower(name)); d < limit {
			hint, limit = ": did you mean "+name+"?", d
		}
	}
	return hint
}

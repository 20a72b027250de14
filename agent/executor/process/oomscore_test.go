package process

import (
	"slices"
	"testing"
)

func TestOOMScoreFallsWithTheReservation(t *testing.T) {
	for daemon, want := range map[int][]int{-500: {0, -250, -498}, 0: {1000, 750, 2}, 1000: {1000, 1000, 1000}} {
		got := []int{oomScore(0, daemon), oomScore(0.25, daemon), oomScore(2, daemon)}
		if !slices.Equal(got, want) {
			t.Errorf("beside a daemon with %d, the scores are %v, want %v", daemon, got, want)
		}
	}
}

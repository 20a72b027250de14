package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

// failingAt returns a runner whose seeds take a second each.
func failingAt(seeds ...uint64) seedRunner {
	return func(seed uint64) (verdict, time.Duration) {
		if slices.Contains(seeds, seed) {
			return judge("--- FAIL", errors.New("exit status 1")), time.Second
		}
		return judge("PASS", nil), time.Second
	}
}

func TestSeedsCatchABugWithinTheirBudget(t *testing.T) {
	timesOut := func(uint64) (verdict, time.Duration) {
		return judge("panic: test timed out", errors.New("exit status 2")), 0
	}
	for _, c := range []struct {
		name           string
		planted, sound seedRunner
		want           string
	}{
		{"the first failure ends the search", failingAt(12, 20), failingAt(), "caught: seed 12, after 3s"},
		{"a seed that fails anyway is skipped", failingAt(12, 20), failingAt(12), "caught: seed 20,"},
		{"the last seed of the budget", failingAt(309), failingAt(), "caught: seed 309,"},
		{"beyond the budget", failingAt(310), failingAt(), "NOT CAUGHT: seeds 10 to 309"},
		{"a timeout does not count", timesOut, failingAt(), "TIMED OUT"},
	} {
		v := searchSeeds(10, c.planted, c.sound)
		if got := v.word + ": " + v.output; !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

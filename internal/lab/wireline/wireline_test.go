package wireline

import (
	"slices"
	"testing"
	"time"
)

func TestABurstQueuesAndItsTailIsDropped(t *testing.T) {
	s := Shape{Delay: 100 * time.Millisecond, Rate: 8000, Queue: 2 * time.Second} // a frame takes a second
	now := time.Unix(0, 0)
	var free time.Time
	var got []time.Duration
	for range 5 {
		arrives, nextFree, ok := s.Schedule(now, free, 1000)
		free = nextFree
		if ok {
			got = append(got, arrives.Sub(now))
		}
	}
	want := []time.Duration{1100 * time.Millisecond, 2100 * time.Millisecond, 3100 * time.Millisecond}
	if !slices.Equal(got, want) {
		t.Errorf("frames arrive after %v, want %v", got, want)
	}
}

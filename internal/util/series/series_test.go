package series

import (
	"fmt"
	"maps"
	"testing"
	"time"
)

func TestLoopsDisplaceNothing(t *testing.T) {
	var h History[int]
	const last, again = 100_000, 50_001
	at := time.Unix(0, 0)
	for i := range last + 1 {
		at = at.Add(time.Second)
		if i == again {
			at = at.Add(time.Hour)
		}
		topic := fmt.Sprint("loop", i%3)
		if i%10_000 == 5 {
			topic = "rare"
		}
		h.Add(i, topic, at, 1, Limits{Room: 64, Ends: 2})
	}
	kept := maps.Collect(h.All())
	for _, i := range []int{0, 1, 2, 5, 10_005, again, 90_005} {
		if !kept[i].First {
			t.Errorf("%d does not begin a series", i)
		}
	}
	if len(kept) > 64 || !kept[last].Last || !kept[again-1].Last {
		t.Error(kept)
	}
}

func TestManyTopicsDisplaceTheOldest(t *testing.T) {
	var h History[int]
	for i := range 1000 {
		h.Add(i, fmt.Sprint(i), time.Time{}, 10, Limits{Room: 640, Ends: 2})
	}
	if n := len(h.entries); n < 56 || n > 64 || len(h.open) != n || h.entries[0].value != 1000-n {
		t.Errorf("%d topics for %v", len(h.open), h.entries)
	}
}

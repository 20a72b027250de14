package procs

import (
	"runtime/debug"
	"testing"
)

func TestPercent(t *testing.T) {
	for heap, want := range map[uint64]int{0: 400, 1 << 20: 400, 8 << 20: 400, 16 << 20: 200, 32 << 20: 100, 64 << 20: 50, 1 << 40: 50} {
		if got := percent(heap); got != want {
			t.Errorf("a heap of %d octets may have %d %% of garbage, want %d", heap, got, want)
		}
	}
}

// A process that works may have more garbage than one that idles.
func TestGarbage(t *testing.T) {
	before := debug.SetGCPercent(100)
	defer debug.SetGCPercent(before)
	// now returns the setting, which can only be read by changing it.
	now := func() int {
		p := debug.SetGCPercent(100)
		debug.SetGCPercent(p)
		return p
	}
	g := newGarbage()
	if got := now(); got != least {
		t.Errorf("at the start it is %d %%", got)
	}
	g.work(shortWork)
	if got := now(); got <= least || got != g.now {
		t.Errorf("at work it is %d %%", got)
	}
	g.release()
	if got := now(); got != least {
		t.Errorf("idle again it is %d %%", got)
	}
}

func TestOnlyLongWorkGetsRoomForGarbage(t *testing.T) {
	g := newGarbage()
	defer g.set(100)
	for range 2 {
		g.work(shortWork / 2)
		if g.now != least {
			t.Errorf("after short work: %d %%", g.now)
		}
		g.work(shortWork / 2)
		if g.now <= least {
			t.Errorf("after long work: %d %%", g.now)
		}
		g.release()
	}
}

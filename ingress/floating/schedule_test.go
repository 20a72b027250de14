package floating

import (
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// On a LAN that is whole, two hosts never answer for more than 2 s, and one always does within 5 s. One node has had no
// fault for a moment, so that there is a candidate.
func TestSchedules(t *testing.T) {
	count := 300
	if testenv.Quick() {
		count = 30
	}
	var none, two time.Duration
	failedOnce := []uint64{
		835967593, 835968028, // a former holder without a daemon returns during an offer
		835970050, // a holder reboots, and answers pings before its old row is replaced
		186249351, // both holders lose their daemons, and the only candidate is isolated
		839629635, // the holder reboots and is drained, and the only candidate takes its own link for silent
		900002074, // the candidate that asks is stalled, 2.8 s into a gap
		900008368, // the heartbeat that would find a rival is lost
	}
	for _, seed := range append(seeds.Take(t, count), failedOnce...) {
		w := newWorld(t, seed, 2+int(seed%5))
		w.noManager = seed%3 == 0
		if seed%4 == 0 {
			w.loss = 0.01
		}
		w.schedule(40)
		none, two = max(none, w.mostNone), max(two, w.mostTwo)
	}
	t.Logf("no host answered for %v at most, and two for %v", none, two)
}

func (w *world) schedule(steps int) {
	longestOverlap := 2 * time.Second
	if w.loss > 0 { // a holder notices its rival only by the answer to a heartbeat
		longestOverlap += beatEvery
	}
	wait := func(d time.Duration) {
		for range d / tick {
			w.run(tick)
			if w.mostNone > 5*time.Second || w.mostTwo > longestOverlap {
				w.fatalf("no host has answered for %v, and two for %v", w.mostNone, w.mostTwo)
			}
		}
	}
	mended := map[*host]time.Time{}
	sound := func(h *host) bool {
		active := w.nodes[h.id].Spec.Availability == model.AvailabilityActive
		return h.runs() && !h.cut && active && w.now.Sub(mended[h]) > 2*time.Second
	}
	wait(2 * time.Second)
	for range steps {
		if w.two > 300*time.Millisecond { // each holder that returns would add to the overlap
			wait(2 * time.Second)
		}
		// A fault of the host that is about to take the address would add another takeover of up to 2.5 s to the gap.
		if w.none > 2500*time.Millisecond {
			wait(2 * time.Second)
		}
		h := w.hosts[w.rnd.IntN(len(w.hosts))]
		if all := w.answering(); len(all) > 0 && w.rnd.IntN(2) == 0 {
			h = all[0]
		}
		if !sound(h) && w.rnd.IntN(3) > 0 || !slices.ContainsFunc(w.others(h), sound) {
			h = w.hosts[w.rnd.IntN(len(w.hosts))]
			if !sound(h) {
				w.mend(h)
				mended[h] = w.now
			}
		} else {
			w.harm(h)
		}
		longest := []time.Duration{300 * time.Millisecond, 2 * time.Second, 6 * time.Second, 35 * time.Second}
		if w.none > time.Second { // each fault of a new holder would add to the gap
			wait(3 * time.Second)
		}
		wait(time.Duration(w.rnd.Int64N(int64(longest[w.rnd.IntN(7)/2]))))
	}
	for _, h := range w.hosts {
		for range 3 {
			w.mend(h)
		}
	}
	wait(12 * time.Second)
	holder := w.holder()
	takeovers := holder.election.Takeovers
	wait(2 * Lifetime)
	w.chain()
	if w.loss == 0 && (w.holder() != holder || holder.election.Takeovers != takeovers) {
		w.fatalf("the address moves without a reason")
	}
}

func (w *world) harm(h *host) {
	fault := []string{"cut", "stall", "stop", "crash", "power cut", "drain", "move"}[w.rnd.IntN(7)]
	w.note("%s of %s", fault, h.id)
	switch fault {
	case "cut":
		h.cut = true
	case "stall":
		h.cut, h.stopped = true, true
	case "stop":
		h.stopped = true
	case "crash":
		w.crash(h)
	case "power cut":
		w.powerOff(h)
	case "drain":
		w.setAvailability(h, model.AvailabilityDrain)
	case "move":
		if len(w.answering()) == 1 {
			w.move([]model.NodeID{"", h.id}[w.rnd.IntN(2)])
		}
	}
}

// mend ends some faults of a host. Its link may return before its daemon.
func (w *world) mend(h *host) {
	w.note("mend %s", h.id)
	w.setAvailability(h, model.AvailabilityActive)
	cut := h.cut
	h.cut = false
	if cut && w.rnd.IntN(2) == 0 {
		return
	}
	h.stopped = false
	if h.election == nil {
		w.start(h)
	}
}

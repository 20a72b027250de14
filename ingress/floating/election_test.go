package floating

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// settled returns a world with a holder, whose bounds are measured from now.
func settled(t *testing.T, n int) (*world, *host) {
	w := newWorld(t, 1, n)
	w.run(5 * time.Second)
	w.mostNone, w.mostTwo = 0, 0
	return w, w.holder()
}

func (w *world) expect(want *host, when string) {
	w.t.Helper()
	if got := w.holder(); got != want {
		w.fatalf("%s holds the address %s, want %s", got.id, when, want.id)
	}
}

func (w *world) expectNoGap() {
	w.t.Helper()
	if w.mostNone > 0 {
		w.fatalf("no host has answered for %v", w.mostNone)
	}
}

func TestRestartMovesNothing(t *testing.T) {
	w, h := settled(t, 3)
	for range 3 {
		w.crash(h)
		w.run(Lifetime - renewEvery - time.Second)
		w.start(h)
		w.run(3 * time.Second)
		w.expect(h, "after a restart")
	}
	w.expectNoGap()
	w.crash(h)
	w.run(Lifetime + 2*time.Second)
	if w.holder() == h || w.mostNone > 1500*time.Millisecond {
		w.fatalf("a gap of %v at the end of the lifetime", w.mostNone)
	}
}

func TestShortLossMovesNothing(t *testing.T) {
	w, h := settled(t, 3)
	for range 10 {
		w.deaf = true
		w.run(1200 * time.Millisecond)
		w.deaf = false
		w.run(2100 * time.Millisecond)
	}
	w.expect(h, "after losses")
	if w.mostTwo > 0 {
		w.fatalf("two hosts have answered")
	}
}

func TestCandidateThatWasCutOffYields(t *testing.T) {
	w, h := settled(t, 3)
	for _, o := range w.others(h) {
		o.cut = true
		w.run(5 * time.Second)
		o.cut = false
		w.run(5 * time.Second)
		w.expect(h, "after the return of "+string(o.id))
	}
	w.expectNoGap()
}

func TestHolderThatWasCutOffYields(t *testing.T) {
	for n := 2; n <= 3; n++ {
		w, h := settled(t, n)
		h.cut = true
		w.run(3 * time.Second)
		next := w.holder()
		h.cut = false
		w.run(2 * time.Second)
		w.expect(next, "after the return of the former holder")
	}
}

// A takeover by mistake ends no connection.
func TestSilentHolderKeepsItsConnections(t *testing.T) {
	w, h := settled(t, 3)
	w.crash(h)
	w.run(6 * time.Second)
	h.cut = true
	w.run(2 * time.Second)
	h.cut = false
	w.run(10 * time.Second)
	if next := w.holder(); !slices.Contains(next.out.Want.Former, h.own()) {
		w.fatalf("%s passes segments to %v", next.id, next.out.Want.Former)
	}
}

func TestHolderWithoutClusterYields(t *testing.T) {
	w, h := settled(t, 3)
	h.noGossip = true
	w.run(15 * time.Second)
	next := w.holder()
	if next == h {
		w.fatalf("it stays")
	}
	for _, o := range w.hosts {
		o.noGossip = true
	}
	w.run(time.Minute)
	w.expect(next, "although no node is better off")
}

func TestChainOfHolders(t *testing.T) {
	w, a := settled(t, 3)
	b, c := w.others(a)[0], w.others(a)[1]
	expect := func(when string, hosts ...*host) {
		t.Helper()
		is := func(id model.NodeID, h *host) bool { return id == h.id }
		if got := w.chain(); !slices.EqualFunc(got, hosts, is) {
			w.fatalf("the chain is %v %s", got, when)
		}
	}
	for _, to := range []*host{b, c, a} {
		w.move(to.id)
		w.run(2 * time.Second)
	}
	expect("after a round", a, c, b)
	w.crash(c)
	w.run(10 * time.Second)
	expect("while a daemon is down", a, c, b)
	w.start(c)
	w.run(5 * time.Second)
	expect("after its restart", a, c, b)
	w.crash(a)
	w.start(a)
	for range 300 {
		w.run(tick)
		expect("while gossip brings the rows to a new daemon", a, c, b)
	}
	w.powerOff(c)
	w.run(formerGrace + 5*time.Second)
	expect("after a power cut", a, b)
	w.run(HandoverFor)
	expect("at the end", a)
	w.expectNoGap()
	if a.election.Conflicts+b.election.Conflicts > 0 {
		t.Error("a move counts as a conflict")
	}
}

// A new holder may still hear its predecessor. That must not count against the predecessor when the address returns.
func TestQuickReturnLeavesNoGap(t *testing.T) {
	for pause := 5 * tick; pause < 2*reportAfter; pause += 5 * tick {
		w, a := settled(t, 2)
		b := w.others(a)[0]
		w.move(b.id)
		for range within / tick {
			if !w.has(b) {
				w.run(tick)
			}
		}
		w.send(a, Frame{Kind: Announce, IP: w.address.Spec.IPs[0], From: a.mac})
		w.run(pause)
		w.move(a.id)
		w.run(3 * time.Second)
		w.expect(a, "after its return")
		w.expectNoGap()
	}
}

func TestMoveIsCarriedOutOnceAndSoon(t *testing.T) {
	w, a := settled(t, 2)
	b := w.others(a)[0]
	w.powerOff(b)
	w.move(b.id)
	w.run(offerFor + time.Second)
	w.crash(a)
	w.start(a)
	w.start(b)
	w.run(10 * time.Second)
	w.expect(a, "after a move that has failed")

	w.noManager = true
	w.run(time.Minute)
	w.noManager = false
	w.move(b.id)
	w.address.Move.At = w.now.Add(-50 * time.Second)
	w.run(5 * time.Second)
	w.expect(a, "after a move that has waited")

	w.crash(a)
	w.move("")
	w.start(a)
	w.run(5 * time.Second)
	w.expect(b, "after a move during a restart")

	w.run(time.Minute)
	w.move("")
	w.address.Move.At = w.now.Add(time.Hour)
	w.run(5 * time.Second)
	w.expect(a, "after a move by a manager with another clock")
}

func TestAvailability(t *testing.T) {
	w, a := settled(t, 2)
	b := w.others(a)[0]
	w.setAvailability(a, model.AvailabilityPause)
	w.run(10 * time.Second)
	w.expect(a, "while it is paused")
	w.setAvailability(b, model.AvailabilityPause)
	w.setAvailability(a, model.AvailabilityDrain)
	w.run(10 * time.Second)
	w.expect(a, "without another candidate")
	if !strings.Contains(a.out.Problem, "no other node") {
		t.Errorf("its problem is %q", a.out.Problem)
	}
	w.setAvailability(b, model.AvailabilityActive)
	w.run(2 * time.Second)
	w.expect(b, "once there is a candidate")
	w.setAvailability(a, model.AvailabilityActive)
	b.closing = true
	w.run(2 * time.Second)
	w.expect(a, "after a shutdown")
	w.expectNoGap()
}

func TestOtherHostIsReported(t *testing.T) {
	w, h := settled(t, 3)
	other := &host{mac: model.MAC{6}, expires: w.now.Add(time.Hour)}
	w.hosts = append(w.hosts, other)
	unmuted := func(d time.Duration) {
		for range d / tick {
			other.muted = time.Time{}
			w.run(tick)
		}
	}
	unmuted(5 * time.Second)
	if !strings.Contains(h.out.Problem, other.mac.String()) {
		t.Errorf("the holder's problem is %q", h.out.Problem)
	}
	w.powerOff(h)
	unmuted(10 * time.Second)
	w.expect(other, "while it answers")
	names := func(o *host) bool { return strings.Contains(o.out.Problem, other.mac.String()) }
	if !slices.ContainsFunc(w.others(h), names) {
		t.Error("no candidate names the host")
	}
}

func TestOneHolderOnALANWithoutBroadcast(t *testing.T) {
	w := newWorld(t, 1, 6)
	w.deaf = true
	w.run(10 * time.Second)
	w.powerOff(w.holder())
	w.run(10 * time.Second)
	w.holder()
}

// Few of many nodes send a frame or write a row, also if the first ranks have no link.
func TestFailoverAmongMany(t *testing.T) {
	n := 1000
	if testenv.Quick() {
		n = 200
	}
	for _, unlinked := range []int{0, n / 2} {
		w := newWorld(t, 1, n)
		for _, h := range w.others()[:unlinked] {
			h.noLink = true
		}
		w.run(3 * time.Second)
		w.powerOff(w.holder())
		w.mostNone, w.sent = 0, map[Kind]map[*host]int{}
		w.run(4 * time.Second)
		rows := w.holder().speaker.Floating()[w.address.ID]
		t.Logf("%d without a link: a gap of %v; %d asked, %d witnessed, %d rows",
			unlinked, w.mostNone, len(w.sent[Ask]), len(w.sent[Witness]), len(rows))
		if len(w.sent[Ask]) > n/20 || len(w.sent[Witness]) > witnesses || len(rows) > 2 ||
			w.mostNone > 3500*time.Millisecond {
			t.Error("that is too much")
		}
	}
}

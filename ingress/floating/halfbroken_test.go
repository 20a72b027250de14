package floating

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// within is the time in which a node that can serve the address must hold it.
const within = 10 * time.Second

func (w *world) takeovers() (n uint64) {
	for _, h := range w.hosts {
		if h.election != nil {
			n += h.election.Takeovers
		}
	}
	return n
}

// keepsTheRule checks that the only node with the address is among the fittest, and that it stays there.
func (w *world) keepsTheRule() *host {
	w.t.Helper()
	holder, takeovers := w.holder(), w.takeovers()
	for _, h := range w.others(holder) {
		if w.has(h) || h.runs() && h.linked() && h.hungSince.IsZero() && h.fitness.exceeds(holder.fitness) {
			w.fatalf("%s holds the address, but %s is fitter or has it, too", holder.id, h.id)
		}
	}
	w.run(within)
	if w.takeovers() != takeovers {
		w.fatalf("the address moves without a reason")
	}
	return holder
}

func TestSchedulesOfHalfBrokenHosts(t *testing.T) {
	count := 60
	if testenv.Quick() {
		count = 12
	}
	const threeHandovers = 835970051 // each holder offered the address to the quickest claimant
	for _, seed := range append(seeds.Take(t, count), threeHandovers) {
		w := newWorld(t, seed, 2+int(seed%3))
		w.run(5 * time.Second)
		w.suppresses, w.noProbes, w.noBare, w.quiet = seed%4 == 1, seed%4 == 2, seed%4 == 3, seed%5 == 0
		for range 20 {
			was, h := w.holder(), w.hosts[w.rnd.IntN(len(w.hosts))]
			if w.rnd.IntN(2) == 0 {
				h = was
			}
			w.halfBreak(h)
			w.run(within)
			sound := was.runs() && was.linked() && was.hungSince.IsZero()
			if is := w.keepsTheRule(); is != was && sound && !is.fitness.exceeds(was.fitness) {
				w.fatalf("%s has lost the address to %s, which is no better", was.id, is.id)
			}
		}
	}
}

// halfBreak changes the fitness or the clock of a host, or begins or ends the world's only other fault.
func (w *world) halfBreak(h *host) {
	fault := []string{"fitness", "fitness", "clock step", "dead port", "power cut", "hung disk"}[w.rnd.IntN(6)]
	w.note("%s of %s", fault, h.id)
	switch fault {
	case "fitness":
		h.fitness.Ports, h.fitness.Faults, h.standing = w.rnd.IntN(2), Faults(w.rnd.IntN(3))*NoRoute4, nil
		return
	case "clock step": // an election runs on monotonic time, except for what the next daemon reads
		if h.runs() && h.hungSince.IsZero() && !h.memory.Released.IsZero() {
			h.memory.Released = h.memory.Released.Add(time.Duration(w.rnd.IntN(3)-1) * time.Hour)
			w.start(h)
		}
		return
	}
	for _, o := range w.hosts {
		if o.off || o.deadPort || !o.hungSince.IsZero() {
			o.deadPort, o.hungSince = false, time.Time{}
			w.mend(o)
			return
		}
	}
	switch fault {
	case "dead port":
		h.deadPort = true
	case "power cut":
		w.powerOff(h)
	case "hung disk": // its kernel serves until the address expires
		h.hungSince = w.now
		w.run(Lifetime)
	}
}

func TestPassingOrCommonFaultMovesNothing(t *testing.T) {
	w, h := settled(t, 3)
	for range 10 {
		h.fitness.Ports = 1 - h.fitness.Ports
		w.run(2 * time.Second)
	}
	for _, o := range append([]*host{h}, w.others(h)...) {
		o.fitness.Faults = NoPath
		w.run(time.Second)
	}
	w.run(within)
	w.expect(h, "although no node is fitter")
}

func TestAddressLeavesBeforeItsTask(t *testing.T) {
	w, h := settled(t, 3)
	h.fitness, w.others(h)[0].fitness = Fitness{Known: true, Leaving: true}, Fitness{Known: true}
	w.run(2500 * time.Millisecond)
	w.expect(w.others(h)[1], "while a task waits")
	w.expectNoGap()
}

func TestStandbyWithADeadPortStaysOut(t *testing.T) {
	for n := 2; n <= 3; n++ {
		w, h := settled(t, n)
		deaf := w.others(h)[0]
		deaf.deadPort = true
		w.run(within)
		if !strings.Contains(deaf.out.Problem, "do not reach the holder") {
			t.Errorf("its problem is %q", deaf.out.Problem)
		}
		w.crash(h)
		w.run(15 * time.Second)
		w.start(h)
		w.run(within)
		if w.keepsTheRule() != h || deaf.election.Takeovers > 0 {
			w.fatalf("the address has moved")
		}
	}
}

func TestHolderThatOnlySendsIsReplaced(t *testing.T) {
	w, h := settled(t, 3)
	h.hearsNothing = true
	w.run(within)
	w.keepsTheRule()
}

func TestOneHolderIfTheLANBeginsToDropAllProbes(t *testing.T) {
	w, h := settled(t, 3)
	w.noProbes, w.noBare = true, true
	w.run(within)
	if w.keepsTheRule() != h || w.mostTwo > 0 {
		w.fatalf("another node has taken the address")
	}
	w.powerOff(h)
	w.run(within)
	w.keepsTheRule()
}

func TestSwitchThatAnswersUnicastDelaysFailover(t *testing.T) {
	w, h := settled(t, 3)
	w.forges = true
	w.powerOff(h)
	w.run(Lifetime + within)
	w.keepsTheRule()
}

func TestManyAddressesShareOneBudget(t *testing.T) {
	for _, n := range []int{1, 2, 8, 16, 64} {
		w := newWorld(t, 1, 1)
		in := Input{Address: w.address, Link: Link{Index: 1}, Ready: true, Budget: &Budget{}, Sharers: n}
		in.Admitted = true
		elections, most := make([]Election, n), 0
		var sent []time.Duration
		var taken time.Duration
		for at := tick; at < time.Minute; at += tick {
			for i := range elections {
				out := elections[i].Step(w.now.Add(at), in, nil)
				if !out.Want.Hold {
					taken = at
				}
				for _, f := range out.Send {
					if !f.Bare && f.IP.Is4() {
						sent = append(sent, at)
					}
				}
			}
			sent = slices.DeleteFunc(sent, func(s time.Duration) bool { return at-s > time.Second })
			most = max(most, len(sent))
		}
		t.Logf("%d addresses are taken after %v, with up to %d ARP frames in a second", n, taken, most)
		if most > 10 || taken > time.Second+time.Duration(n)*700*time.Millisecond {
			t.Error("that is too much")
		}
	}
}

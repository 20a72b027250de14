package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/ingress/floating"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/model"
)

// whoArg makes the test program ask by ARP and NDP who has the floating address, in rounds of 0.3 s. It prints a line
// for each round with the MACs that have answered.
const whoArg = "swarmnet-test-who-has"

func whoMain() error {
	spec := model.FloatingSpec{IPs: []netip.Addr{front4, front6}}
	view, err := floatingkernel.Host{}.Read()
	link, _ := view.LinkFor(spec)
	for err == nil {
		var macs map[netip.Addr][]model.MAC
		macs, err = floatingkernel.Host{}.Who(context.Background(), view, link, floating.Probe, spec.IPs)
		var names []string
		for _, mac := range slices.Concat(macs[front4], macs[front6]) {
			names = append(names, mac.String())
		}
		slices.Sort(names)
		fmt.Println(strings.Join(slices.Compact(names), " "))
	}
	return err
}

// lanWatch is whoMain on outside.
type lanWatch struct {
	c cluster
	b *background
}

func (c cluster) watchFront() lanWatch {
	self, err := os.Executable()
	c.succeeds(err)
	return lanWatch{c, c.startCommand(lab.Outside, self, whoArg)}
}

func (c cluster) macOf(node string) string {
	_, rest, _ := strings.Cut(c.sh(node, "ip link show dev eth0"), "link/ether ")
	return strings.Fields(rest)[0]
}

func (w lanWatch) rounds() (rounds [][]string) {
	for line := range strings.Lines(whole(w.b.text())) {
		rounds = append(rounds, strings.Fields(line))
	}
	return rounds
}

// await waits until n further rounds in a row pass a test.
func (w lanWatch) await(what string, n int, ok func(macs []string) bool) {
	w.c.t.Helper()
	from := len(w.rounds())
	labtest.Eventually(w.c.t, what, func() error {
		rounds := w.rounds()[from:]
		last := rounds[max(0, len(rounds)-n):]
		if len(last) < n || slices.ContainsFunc(last, func(macs []string) bool { return !ok(macs) }) {
			return fmt.Errorf("the last answers are from %v", last)
		}
		return nil
	})
}

func (w lanWatch) settlesOn(node string) {
	w.c.t.Helper()
	mac := w.c.macOf(node)
	w.await("only "+node+" to answer", 3, func(macs []string) bool { return slices.Equal(macs, []string{mac}) })
}

// staysOn is settlesOn for longer than a failover takes.
func (w lanWatch) staysOn(node string) {
	w.c.t.Helper()
	mac := w.c.macOf(node)
	w.await(node+" to keep it", 12, func(macs []string) bool { return slices.Equal(macs, []string{mac}) })
}

// longest returns the most rounds in a row that pass a test.
func (w lanWatch) longest(is func(macs []string) bool) (most int) {
	row := 0
	for _, macs := range w.rounds() {
		row++
		if !is(macs) {
			row = 0
		}
		most = max(most, row)
	}
	return most
}

func TestE2EFloatingFaults(t *testing.T) {
	slow(t)
	floatingFaults(t, 8)
}

// TestE2EFloatingFaultsAtLength also checks the bounds: two nodes answer for 2 s at most, and none for 5 s at most.
func TestE2EFloatingFaultsAtLength(t *testing.T) {
	slow(t)
	if none, two := floatingFaults(t, 80); none > 16 || two > 7 {
		t.Errorf("no node answered in %d rounds in a row, and two in %d: 16 and 7 are allowed", none, two)
	}
}

// floatingFaults gives up to two of three nodes random faults, mostly the holder. It returns the most rounds in a row
// in which no node answered, and in which two did.
func floatingFaults(t *testing.T, count int) (none, two int) {
	c := withFront(t, 3, 0)
	seed := seeds.First(t) + uint64(count) // the long walk does not repeat the short one
	rnd, lan, nodeOf := rand.New(rand.NewPCG(seed, 0)), c.watchFront(), map[string]string{}
	for _, n := range three {
		nodeOf[c.macOf(n)] = n
		c.sh(n, addDefaultRoute)
	}
	start := func(n string) error {
		err := c.Start(t.Context(), n)
		c.sh(n, addDefaultRoute)
		return err
	}
	unfit := map[string]bool{}
	script := func(text string, harms bool) func(string) error {
		return func(n string) error {
			c.sh(n, text)
			unfit[n] = harms
			return nil
		}
	}
	signal := func(name string) func(string) error {
		return func(n string) error {
			nodes, err := c.Nodes()
			if at := slices.IndexFunc(nodes, func(s lab.NodeStatus) bool { return s.Name == n }); at >= 0 {
				c.sh(n, fmt.Sprintf("kill -%s %d", name, nodes[at].Daemon.PID))
			}
			return err
		}
	}
	type steps = []func(node string) error
	crash := func(n string) error { return c.Stop(n, true) }
	faults := []struct {
		name        string
		begin, ends steps
	}{
		{"cut", steps{c.Cut}, steps{c.Heal}},
		{"stall", steps{c.Stall}, steps{c.Resume}},
		{"power cut", steps{c.Kill}, steps{start}},
		{"crash", steps{crash}, steps{start}},
		{"stopped daemon", steps{signal("STOP")}, steps{signal("CONT")}},
		{"stopped daemon and cut", steps{signal("STOP"), c.Cut}, steps{c.Heal, signal("CONT")}},
		{"lost default route", steps{script("ip route del default", true)}, steps{script(addDefaultRoute, false)}},
	}
	left := map[string]steps{} // the steps that end the fault of a node
	mend := func(n string) {
		c.succeeds(left[n][0](n))
		left[n] = left[n][1:]
		if len(left[n]) == 0 {
			delete(left, n)
		}
	}
	one := func(macs []string) bool { return len(macs) == 1 }
	lan.await("a holder", 1, one)
	for step := range count {
		n, rounds := three[rnd.IntN(3)], lan.rounds()
		if last := rounds[len(rounds)-1]; one(last) && (step == 0 || rnd.IntN(2) == 0) {
			n = nodeOf[last[0]]
		}
		for left[n] == nil && len(left) == 2 {
			n = three[rnd.IntN(3)]
		}
		pause := 1 + rnd.IntN(10)
		if left[n] != nil {
			t.Logf("seed %d, round %d: mend %s", seed, len(rounds), n)
			mend(n)
			pause = max(pause, 6) // the next fault may leave it as the only candidate
		} else {
			f := faults[rnd.IntN(len(faults))]
			if step == 0 { // each run has an unfit holder
				f = faults[len(faults)-1]
			}
			t.Logf("seed %d, round %d: %s of %s", seed, len(rounds), f.name, n)
			for _, do := range f.begin {
				c.succeeds(do(n))
			}
			left[n] = f.ends
		}
		lan.await("the next step", pause, func([]string) bool { return true })
		lan.await("one fit holder", 1, func(macs []string) bool { return one(macs) && !unfit[nodeOf[macs[0]]] })
	}
	for n := range left {
		for left[n] != nil {
			mend(n)
		}
	}
	holder := c.frontOn(three...)
	lan.settlesOn(holder)
	c.frontReported(c.frontOn(three...), "")
	none = lan.longest(func(macs []string) bool { return len(macs) == 0 })
	two = lan.longest(func(macs []string) bool { return len(macs) > 1 })
	t.Logf("of %d rounds, at most %d in a row had no answer, and %d two", len(lan.rounds()), none, two)
	return none, two
}

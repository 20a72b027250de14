package planner

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// createLAN creates a macvlan network with four addresses to assign.
func (c *cluster) createLAN(parent string) {
	wish := model.IPAMConfig{
		Subnet: netip.MustParsePrefix("192.168.1.0/24"), Range: netip.MustParsePrefix("192.168.1.52/30"),
	}
	spec := model.NetworkSpec{
		Name: "lan", Driver: model.DriverMacvlan, LAN: true, IPAM: []model.IPAMConfig{wish},
		Options: map[string]string{model.OptionParent: parent},
	}
	n := model.Network{ID: model.NetworkID(model.DeriveID("lan")), Spec: spec}
	if _, err := c.propose(state.CreateNetwork{Network: n}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) doAll(lines string) {
	for line := range strings.SplitSeq(lines, "; ") {
		c.do("%s", line)
	}
}

// holderOf returns the service of the task with an address on the network tiny, or else the kind of its holder.
func (c *cluster) holderOf(addr string) string {
	n, _ := c.s.NetworkByName("tiny")
	h, _ := c.s.AddressHolder(n.ID, netip.MustParseAddr(addr))
	if task, ok := c.s.Task(model.TaskID(h.ID)); ok {
		return task.ServiceName
	}
	return h.Why
}

func TestChosenAddressStaysWithItsService(t *testing.T) {
	c := newCluster(t)
	c.doAll("init; node create n1; network create tiny subnet=10.9.0.0/29")
	for _, step := range [][2]string{
		{"service create a replicas=0 network=tiny@10.9.0.2; settle; service create fill replicas=9 network=tiny", ""},
		{"service create b replicas=1 network=tiny@10.9.0.2", ""},
		{"service update a replicas=1", "a"},
		{"service update a env=1 order=start-first", "a"},
		{"service update a replicas=0", "rest"},
		{"service update a replicas=2 network=tiny", "rest"},
		{"service rollback a", "a"},
		{"service rm fill; service rm a; service create c replicas=1 network=tiny@10.9.0.2", "c"},
	} {
		c.doAll(step[0])
		c.advance(2 * time.Minute)
		if got := c.holderOf("10.9.0.2"); got != step[1] {
			t.Fatalf("after %s, the holder is %q, want %q: %q", step[0], got, step[1], c.show("tasks", ""))
		}
		if _, fills := c.s.ServiceByName("fill"); fills && c.holderOf("10.9.0.6") != "fill" {
			t.Fatalf("after %s, the network is not full: %q", step[0], c.show("tasks", ""))
		}
	}
}

func TestOnlyNodesOnTheLANGetItsTasks(t *testing.T) {
	for parent, want := range map[string]int{"": 1, "eth0": 1, "eth0.7": 2, "eth1": 0} {
		c := newCluster(t)
		c.doAll("init; node create n1; node create n2; node create n3")
		c.doAll("node up n1 eth0=192.168.1.11/24; node up n2 eth0=203.0.113.2/24")
		c.createLAN(parent)
		c.doAll("service create a replicas=3 max-per-node=1 network=lan; settle")
		if len(c.serving()) != want {
			t.Errorf("with parent %q, want %d tasks to run: %q", parent, want, c.show("tasks", ""))
		}
	}
}

// Services take addresses from each other, between the steps of the other random histories.
func TestChosenAddressesAtRandom(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		h := history{t, threeNodes(t)}
		c := h.c
		c.doAll("network create tiny subnet=10.9.0.0/29; network create small subnet=10.9.1.0/28")
		c.putSecret(0)
		for _, name := range []string{"a", "b", "c"} {
			h.create(name)
		}
		c.settle()
		c.createLAN("")
		for i := range rapid.IntRange(5, 20).Draw(t, "steps") {
			c.do("node up %s eth0=192.168.1.11/24", h.pick("node", "n1", "n2"))
			c.do("service update %s replicas=%s network=%s", h.pick("service", "a", "b", "c"),
				h.pick("replicas", "1", "1", "0"), h.pick("network", "tiny@10.9.0.5", "tiny@10.9.0.6", "tiny", "lan",
					"lan@192.168.1.53", "(small,lan@192.168.1.54)"))
			c.plan()
			h.step(i + 1)
			c.do("%s", h.pick("then", "plan", "settle"))
			c.checkChosen()
		}
	})
}

// checkChosen checks that tasks have the addresses that they have chosen, and that nobody else keeps one.
func (c *cluster) checkChosen() {
	if err := c.s.Check(); err != nil {
		c.t.Fatal(err)
	}
	for e := range c.s.Endpoints() {
		task, _ := c.s.Task(e.Task)
		v, _ := c.s.Service(e.Service)
		var chosen []netip.Addr
		for _, att := range task.Networks {
			if att.Network == e.Network {
				chosen = att.ChosenAddrs
			}
		}
		if chosen != nil && !slices.Contains(chosen, e.Addr(false)) {
			c.t.Fatalf("%s has %s, and has chosen %s", task, e, chosen)
		}
		owner, reserved := c.s.ChosenBy(e.Network, e.Addr(false))
		stays := !v.Removing && task.SpecVersion == v.SpecVersion
		if reserved && stays && owner.ID != v.ID {
			c.t.Fatalf("%s has the address of service %s", task, owner.Spec.Name)
		}
	}
}

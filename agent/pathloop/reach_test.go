package pathloop

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

// checkers runs the rounds of many nodes in step. An alarm just misses a round, and so does a fault.
type checkers struct {
	peers  []pathmtu.Peer
	nodes  []*checker
	alarms map[model.NodeID]int
	drops  func(a, b model.NodeID, size int) bool
}

type checker struct {
	id     model.NodeID
	peers  []pathmtu.Peer
	busy   bool
	reach  reach
	rounds *rounds
	octets int // of the last round, without repeats
}

func nodeName(i int) model.NodeID { return model.NodeID(fmt.Sprintf("n%04d", i)) }

// newCheckers returns a cluster of count nodes. Only those for which runs is true check the others.
func newCheckers(count int, runs func(i int) bool) *checkers {
	c := &checkers{drops: func(_, _ model.NodeID, _ int) bool { return false }}
	for i := range count {
		c.peers = append(c.peers, pathmtu.Peer{Node: nodeName(i)})
	}
	for i, p := range c.peers {
		if runs(i) {
			n := &checker{id: p.Node, peers: slices.Concat(c.peers[:i], c.peers[i+1:]), rounds: newRounds(p.Node)}
			n.reach.largest = map[bool]int{false: 1500}
			c.nodes = append(c.nodes, n)
		}
	}
	return c
}

func (c *checkers) round() {
	published := map[model.NodeID]int{}
	for _, n := range c.nodes {
		if n.rounds.alarm != 0 {
			published[n.id] = n.rounds.alarm
		}
		w := n.reach.ways(n.peers, false)
		w.alarms, n.octets = c.alarms, 0
		if n.busy {
			w.used = w.peers
		}
		open := n.rounds.next(w)
		for to, sizes := range open {
			for _, size := range sizes {
				n.octets += size
			}
			open[to] = slices.DeleteFunc(sizes, func(size int) bool { return !c.drops(n.id, to, size) })
			n.reach.note(gossip.Way{Node: to}, open[to], len(open[to]) == len(sizes))
		}
		n.rounds.done(w, open)
	}
	c.alarms = published
}

// within runs rounds until each node avoids exactly the ways that drop the largest packets.
func (c *checkers) within(t *testing.T, limit time.Duration) {
	t.Helper()
	wrong := func(n *checker) bool {
		return slices.ContainsFunc(n.peers, func(p pathmtu.Peer) bool {
			_, lost := n.reach.lost[gossip.Way{Node: p.Node}]
			return lost != c.drops(n.id, p.Node, 1500)
		})
	}
	for range limit/reachEvery - 1 {
		c.round()
	}
	if i := slices.IndexFunc(c.nodes, wrong); i >= 0 {
		t.Fatalf("after %v, %s avoids %d ways", limit, c.nodes[i].id, len(c.nodes[i].reach.lost))
	}
}

func TestAllNodesAvoidADeadDataPathInTime(t *testing.T) {
	// The manual adds 1 s for the alarm, because real rounds are not in step.
	for _, fault := range []struct {
		name           string
		nodes, first   int
		smallestPasses bool
		limit          time.Duration
	}{
		{"a small cluster", 9, 1, false, 4 * time.Second},
		{"one node", 1000, 1, false, 8 * time.Second},
		{"a rack", 1000, 40, false, 10 * time.Second},
		{"large packets", 1000, 1, true, 10 * time.Second},
	} {
		t.Run(fault.name, func(t *testing.T) {
			c := newCheckers(fault.nodes, func(i int) bool { return i < 50 || i%20 == 0 })
			c.round()
			healthy, edge := c.drops, nodeName(fault.first)
			for range 10 { // so that no sample stays within the rack
				c.round()
			}
			c.drops = func(a, b model.NodeID, size int) bool {
				return (a < edge) != (b < edge) && (size > 1200 || !fault.smallestPasses)
			}
			c.within(t, fault.limit)
			c.round()
			c.round()
			for _, n := range c.nodes {
				if n.octets > 11000 && !fault.smallestPasses {
					t.Fatalf("%s sends %d octets in a round while the fault lasts", n.id, n.octets)
				}
			}
			c.drops = healthy
			c.within(t, 6*time.Second)
			c.round()
			if len(c.alarms) > 0 {
				t.Errorf("alarms stay: %v", slices.Collect(maps.Keys(c.alarms)))
			}
		})
	}
}

func TestOneBrokenWayIsFoundInTurnAtABoundedCost(t *testing.T) {
	for _, count := range []int{2, 9, 33, 1000} {
		for busy, perRound := range map[bool]int{false: 8, true: 32} {
			c := newCheckers(count, func(i int) bool { return i == 1 })
			n := c.nodes[0]
			n.busy = busy
			c.drops = func(_, to model.NodeID, _ int) bool { return to == nodeName(0) } // the last in turn
			c.within(t, reachEvery*time.Duration(1+(count-1+perRound-1)/perRound))
			if most := map[bool]int{false: 4100, true: 32000}[busy]; n.octets > most {
				t.Errorf("among %d nodes, a round has %d octets; busy: %v", count, n.octets, busy)
			}
		}
	}
}

// A path that loses only a band of sizes is found, and stays avoided while the band is lost.
func TestLostSizesAreFoundAndRepeated(t *testing.T) {
	for least := smallestCheck; least < 1400; least += 37 {
		c := newCheckers(2, func(i int) bool { return i == 0 })
		c.drops = func(_, _ model.NodeID, size int) bool { return size >= least && size <= least+100 }
		for round := range 40 {
			before := len(c.nodes[0].reach.lost) > 0
			c.round()
			if len(c.nodes[0].reach.lost) == 0 && (before || round >= 20) {
				t.Fatalf("a loss of %d to %d octets is not known in round %d", least, least+100, round)
			}
		}
	}
}

func TestOnlyWaysToEndpointsAreUsed(t *testing.T) {
	set := model.EmptyAssignmentSet()
	set.Networks["plain"], set.Networks["secret"] = model.Network{}, model.Network{Encrypted: true}
	set.Endpoints["a"] = model.PeerEndpoint{Endpoint: model.Endpoint{Network: "plain", Node: nodeName(3)}}
	set.Endpoints["b"] = model.PeerEndpoint{Endpoint: model.Endpoint{Network: "secret", Node: nodeName(7)}}
	peers := newCheckers(20, func(int) bool { return false }).peers
	// The routing mesh takes the plain way to tasks of encrypted networks, too.
	for encrypted, want := range map[bool][]pathmtu.Peer{false: {peers[3], peers[7]}, true: {peers[7]}} {
		if got := usedPeers(set, peers, encrypted); !slices.Equal(got, want) {
			t.Errorf("encrypted: %v: used are %v", encrypted, got)
		}
	}
}

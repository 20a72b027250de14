package pathloop

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

// The most ways that a round checks for each reason. docs/reference/draining.md has the times that follow from them.
const (
	sampled  = 8  // of all ways, with the smallest packet
	idleFull = 1  // of all ways, with three sizes
	busyUsed = 32 // of the ways that a node with traffic uses, with the smallest packet
	busyFull = 8  // of the same, with three sizes
	troubled = 32 // of the ways that are lost, and as many of those with an alarm
)

// smallestCheck is the size of the VXLAN packet with a TCP segment without data, and its IPv4 header.
const smallestCheck = 102

// ways is the state of the plain ways, or of the encrypted ones, at the start of a round.
type ways struct {
	peers   []pathmtu.Peer // ordered by id
	used    []pathmtu.Peer // those of peers to which there may be traffic; none if the node is idle
	largest int            // size of a VXLAN packet
	// selfMetered is set on an outbound-only node.
	selfMetered bool
	// lost has the size that a way has lost, and alarms the size that a peer's alarm names.
	lost, alarms map[model.NodeID]int
}

// rounds chooses the packets of each round. Their number does not depend on the size of the cluster, except in one
// round after a fault has begun or ended. If a node's own data path fails, most ways of any sample fail. The node then
// checks all ways, and its alarm makes all nodes check the way to it.
type rounds struct {
	number int
	// The peers that were last in turn.
	lastSampled, lastFull, lastUsed, lastUsedFull, lastLost, lastAlarmed model.NodeID

	sample  []pathmtu.Peer // of this round
	suspect int            // a size that a way began to lose in the last round, or 0
	sweep   bool           // most of the last sample failed, so all ways are checked
	mending bool           // a lost way has answered, so all lost ways are checked
	alarm   int            // the size that this node's alarm names, or 0
}

// newRounds returns rounds that begin after this node, so that the nodes do not all check the same peers.
func newRounds(self model.NodeID) *rounds {
	return &rounds{lastSampled: self, lastFull: self, lastUsed: self, lastUsedFull: self}
}

// next returns the sizes to check on each way, in ascending order.
func (r *rounds) next(w ways) map[model.NodeID][]int {
	r.number++
	out := map[model.NodeID][]int{}
	add := func(peers []pathmtu.Peer, sizes ...int) {
		for _, p := range peers {
			all := slices.Concat(out[p.Node], sizes, []int{smallestCheck, w.lost[p.Node], w.alarms[p.Node]})
			for i, size := range all {
				all[i] = max(smallestCheck, min(size, w.largest))
			}
			slices.Sort(all)
			out[p.Node] = slices.Compact(all)
		}
	}
	r.sample = inTurn(w.peers, &r.lastSampled, sampled)
	add(r.sample, r.suspect)
	if r.sweep {
		add(w.peers, r.alarm)
	}
	// A path may lose a band of sizes. The golden ratio spreads any number of rounds evenly over them.
	at := float64(r.number) * 0.6180339887
	between := smallestCheck + int((at-float64(int(at)))*float64(w.largest-smallestCheck))
	add(inTurn(w.peers, &r.lastFull, idleFull), between, w.largest)
	add(inTurn(w.used, &r.lastUsedFull, busyFull), between, w.largest)
	add(inTurn(w.used, &r.lastUsed, busyUsed))

	lost := peersIn(w.peers, w.lost)
	if !r.mending {
		lost = inTurn(lost, &r.lastLost, troubled)
	}
	add(lost)
	alarmed := slices.DeleteFunc(peersIn(w.peers, w.alarms), func(p pathmtu.Peer) bool { return w.lost[p.Node] != 0 })
	add(inTurn(alarmed, &r.lastAlarmed, troubled))
	r.spareMetered(w, out)
	return out
}

// done takes the sizes that each way of the round has lost, in ascending order.
func (r *rounds) done(w ways, unanswered map[model.NodeID][]int) {
	lost := len(w.lost)
	r.suspect, r.mending = 0, false
	for n, sizes := range unanswered {
		switch was := w.lost[n] != 0; {
		case was && len(sizes) == 0:
			lost, r.mending = lost-1, true
		case !was && len(sizes) > 0:
			lost, r.suspect = lost+1, max(r.suspect, sizes[0])
		}
	}
	fresh, failed, size := 0, 0, 0
	for _, p := range r.sample {
		if _, checked := unanswered[p.Node]; !checked || w.lost[p.Node] != 0 {
			continue
		}
		fresh++
		if sizes := unanswered[p.Node]; len(sizes) > 0 {
			failed, size = failed+1, max(size, sizes[0])
		}
	}
	most := 2*failed > fresh
	r.sweep = most && !r.sweep
	if most {
		r.alarm = size
	} else if 2*lost <= len(w.peers) {
		r.alarm = 0
	}
}

func findPeer(peers []pathmtu.Peer, n model.NodeID) (int, bool) {
	byID := func(p pathmtu.Peer, n model.NodeID) int { return cmp.Compare(p.Node, n) }
	return slices.BinarySearchFunc(peers, n, byID)
}

// inTurn returns up to n of the peers that follow last, going round, and advances last.
func inTurn(peers []pathmtu.Peer, last *model.NodeID, n int) (out []pathmtu.Peer) {
	first, found := findPeer(peers, *last)
	if found {
		first++
	}
	for i := range min(n, len(peers)) {
		out = append(out, peers[(first+i)%len(peers)])
		*last = out[i].Node
	}
	return out
}

// peersIn returns the peers that are keys of a map, in their order.
func peersIn[V any](peers []pathmtu.Peer, nodes map[model.NodeID]V) (out []pathmtu.Peer) {
	for _, p := range peers {
		if _, ok := nodes[p.Node]; ok {
			out = append(out, p)
		}
	}
	return out
}

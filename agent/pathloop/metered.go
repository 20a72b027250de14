package pathloop

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

// The line of an outbound-only node may be metered. So its ways are only checked in each round while they may carry
// traffic. Large packets are left to that node: a reply has the size of its request, so it tests both directions.

const (
	// restRounds is the number of rounds from one check of an unused metered way to the next. As a prime, it lets the
	// peers take turns.
	restRounds = 23
	// meteredMTUEvery is the interval of an outbound-only node's regular measurements of the path MTU.
	meteredMTUEvery = 3 * time.Minute
)

// spareMetered removes the packets from a round that a metered way does not need.
func (r *rounds) spareMetered(w ways, checks map[model.NodeID][]int) {
	for id, sizes := range checks {
		i, _ := findPeer(w.peers, id)
		peer := w.peers[i]
		metered := w.selfMetered || peer.OutboundOnly
		inTrouble := r.sweep || r.suspect != 0 || w.lost[id] != 0 || w.alarms[id] != 0
		_, used := findPeer(w.used, id)
		switch {
		case !metered || inTrouble:
		case !used && r.number%restRounds != 1:
			delete(checks, id)
		case !w.selfMetered:
			checks[id] = sizes[:1]
		}
	}
}

func isMetered(p pathmtu.Peer) bool { return p.OutboundOnly }

// mtuPeers returns the peers to which the node measures the path MTU. Each home measures its own line.
func mtuPeers(set model.AssignmentSet) []pathmtu.Peer {
	return slices.DeleteFunc(pathmtu.Peers(set), isMetered)
}

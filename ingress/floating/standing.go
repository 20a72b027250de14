package floating

import (
	"crypto/sha256"
	"encoding/binary"
	"math"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Standing is the place of a node among the candidates for an address.
type Standing struct {
	Admitted bool // it may take the address
	MayKeep  bool // it need not offer the address: it is admitted, or paused
	// Rank is the number of admitted nodes before it that gossip does not call dead. A hash orders them, so that
	// several addresses spread over the nodes.
	Rank uint16
	// Alone is set if the cluster has other nodes, and gossip calls them all dead.
	Alone bool
}

// StandingOf returns the standing of a node.
func StandingOf(a model.FloatingAddress, self model.NodeID, nodes map[model.NodeID]model.Node,
	live map[model.NodeID]gossip.Liveness) Standing {
	matches := model.Placement{Constraints: a.Spec.Constraints}.Matcher()
	me, known := nodes[self]
	s := Standing{
		Admitted: known && a.Spec.Admits(me), Alone: len(nodes) > 1,
		MayKeep: known && a.Spec.Matches(me) && me.Spec.Availability != model.AvailabilityDrain,
	}
	own := weight(a.ID, self)
	for id, n := range nodes {
		if id == self || live[id] == gossip.Dead {
			continue
		}
		s.Alone = false
		active := n.Spec.Availability == model.AvailabilityActive
		if active && s.Rank < math.MaxUint16 && weight(a.ID, id) > own && matches(n) {
			s.Rank++
		}
	}
	return s
}

func weight(a model.FloatingID, n model.NodeID) uint64 {
	var buf [64]byte
	sum := sha256.Sum256(append(append(buf[:0], a...), n...))
	return binary.BigEndian.Uint64(sum[:])
}

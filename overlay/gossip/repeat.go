package gossip

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A node that has just started gets the existing rows by greetings and pulls alone, because nobody announces old heads.
// One lost message would leave it without them until a repair, so both are sent again a few times.

// The pause before each repeat is long enough for most answers.
const repeatTicks, maxRepeats = 10, 2

// sentRequest is a pull or a greeting that was sent.
type sentRequest struct {
	peer    model.NodeID // the recipient
	sentAt  uint64       // tick
	repeats int
}

// repeatSchedule has the requests that may yet be repeated, by the node that they are about.
type repeatSchedule map[model.NodeID]sentRequest

// takeDue returns the keys of the requests to send again at a tick, and counts them as sent. It forgets those that were
// repeated often enough.
func (rs repeatSchedule) takeDue(tick uint64) (due []model.NodeID) {
	for _, id := range slices.Sorted(maps.Keys(rs)) {
		switch r := rs[id]; {
		case tick-r.sentAt < repeatTicks:
		case r.repeats == maxRepeats:
			delete(rs, id)
		default:
			rs[id] = sentRequest{peer: r.peer, sentAt: tick, repeats: r.repeats + 1}
			due = append(due, id)
		}
	}
	return due
}

// repeatRequests returns the messages with the pulls and greetings that are due. A pull is repeated until a batch
// arrives. A greeting is always repeated, because a peer with the same rows does not answer it.
func (s *Speaker) repeatRequests() []Out {
	pullsByPeer := map[model.NodeID][]OwnerHead{}
	for _, owner := range s.pulled.takeDue(s.tick) {
		peer := s.pulled[owner].peer
		pullsByPeer[peer] = append(pullsByPeer[peer], OwnerHead{Owner: owner, Head: s.Head(owner)})
	}
	out := s.pullDuePage()
	for _, peer := range slices.Sorted(maps.Keys(pullsByPeer)) {
		out = append(out, s.toAll([]model.NodeID{peer}, Message{Pulls: pullsByPeer[peer], PageSize: offerOnly})...)
	}
	if peers := s.greeted.takeDue(s.tick); peers != nil {
		out = append(out, s.toAll(peers, Message{Root: s.root()})...)
	}
	return out
}

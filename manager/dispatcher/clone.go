package dispatcher

import (
	"context"
	"net/netip"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// claim is the first attempt of a machine to open the session of a node that has one from another machine.
type claim struct {
	vtep  netip.Addr // of the machine
	epoch uint64     // of the node at the time of the attempt
	at    time.Time
}

// refuseClone refuses a session to a machine if another one has the node's session. One of them may be a clone. Or the
// node has got other addresses and was started again; then its former session ends soon, and the next attempt succeeds.
// So the machine is told to end the node's tasks only if the other one was heard of a while after the first attempt.
func (s *Server) refuseClone(ctx context.Context, node swarmnet.NodeID, desc swarmnet.NodeDescription) error {
	n, ok := s.cfg.Backend.View().Node(node)
	returns := n.Original != nil && n.Original.Resembles(desc.Machine()) // and takes the session from its clone
	if !ok || returns || n.Status.State != swarmnet.NodeReady || sameMachine(n.Description, desc) {
		s.mu.Lock()
		delete(s.claims, node)
		s.mu.Unlock()
		return nil
	}
	s.mu.Lock()
	holder, first := s.sessions[node], s.claims[node]
	if first.epoch != n.Epoch || first.vtep != desc.VTEP {
		first = claim{desc.VTEP, n.Epoch, time.Now()}
		s.claims[node] = first
	}
	s.mu.Unlock()
	other := n.Description.VTEP.String()
	underway := missedHeartbeats*s.period() + roundtrip.Grace(n.Description.ExpectedRoundTrip())
	if holder != nil && holder.heardAfter(first.at.Add(underway)) &&
		s.cfg.Backend.Linearize(ctx) == nil {
		if now, ok := s.cfg.Backend.View().Node(node); ok && now.Epoch == n.Epoch && now.Status.State == swarmnet.NodeReady {
			s.mu.Lock()
			delete(s.claims, node) // the next machine with this address may be the node itself
			s.mu.Unlock()
			return wire.ReplacedError(node, other)
		}
	}
	return status.Errorf(codes.Unavailable, "node %s has a session from another machine, at %s: it must end first", n.Name(), other)
}

func (ss *session) heardAfter(t time.Time) bool {
	last := ss.lastMessage.Load()
	return last != nil && last.After(t)
}

// sameMachine reports whether two descriptions of a node can be of one machine.
func sameMachine(a, b swarmnet.NodeDescription) bool {
	if x, y := a.HomeMAC(), b.HomeMAC(); x != y && !x.IsZero() && !y.IsZero() {
		return false
	}
	return !a.VTEP.IsValid() || !b.VTEP.IsValid() || a.VTEP == b.VTEP || a.GossipAddr == b.GossipAddr
}

package dispatcher

import (
	"context"
	"net/netip"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// cloneClaim is the first attempt of a machine to open the session of a node that has one from another machine.
type cloneClaim struct {
	vtep  netip.Addr // of the machine
	epoch uint64     // of the node at the time of the attempt
	at    time.Time
}

// refuseClone refuses a session to a machine if another machine holds the node's session. One of the two may be a
// clone. Or the node was restarted with other addresses; then its former session ends soon, and the next attempt
// succeeds. So the new machine is told to end the node's tasks only if the holder still sends messages a whole session
// timeout after the first attempt.
func (s *Server) refuseClone(ctx context.Context, node model.NodeID, desc model.NodeDescription) error {
	n, ok := s.cfg.Backend.View().Node(node)
	hasSession := ok && n.Status.State == model.NodeReady
	// Original is the machine that had the node's identity before a suspected clone. It may take the session back.
	isOriginal := n.Original != nil && n.Original.Resembles(desc.Machine())
	if !hasSession || isOriginal || mayBeSameMachine(n.Description, desc) {
		s.deleteCloneClaim(node)
		return nil
	}

	s.mu.Lock()
	holder, claim := s.sessions[node], s.cloneClaims[node]
	isFirstAttempt := claim.epoch != n.Epoch || claim.vtep != desc.VTEP
	if isFirstAttempt {
		claim = cloneClaim{desc.VTEP, n.Epoch, time.Now()}
		s.cloneClaims[node] = claim
	}
	s.mu.Unlock()

	holderAddr := n.Description.VTEP.String()
	sessionTimeout := missedHeartbeats*s.heartbeatPeriod() + roundtrip.Grace(n.Description.ExpectedRoundTrip())
	// Only the manager with the holder's session can tell. Any other answers that the session must end first.
	holderIsAlive := holder != nil && holder.hasMessageAfter(claim.at.Add(sessionTimeout))
	if holderIsAlive && s.isSessionCurrent(ctx, node, n.Epoch) {
		s.deleteCloneClaim(node)                    // the next machine with this address may be the node itself
		return wire.ReplacedError(node, holderAddr) // this tells the machine to end the node's tasks
	}
	return status.Errorf(codes.Unavailable, "node %s has a session from another machine, at %s: it must end first",
		n.Name(), holderAddr)
}

// isSessionCurrent reports whether a linearizable read confirms that a node still has a session of this epoch.
func (s *Server) isSessionCurrent(ctx context.Context, node model.NodeID, epoch uint64) bool {
	if s.cfg.Backend.Linearize(ctx) != nil {
		return false
	}
	n, ok := s.cfg.Backend.View().Node(node)
	return ok && n.Epoch == epoch && n.Status.State == model.NodeReady
}

func (s *Server) deleteCloneClaim(node model.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.cloneClaims, node)
}

func (ss *session) hasMessageAfter(t time.Time) bool {
	last := ss.lastMessageAt.Load()
	return last != nil && last.After(t)
}

// mayBeSameMachine reports whether two descriptions of a node can be of one machine.
func mayBeSameMachine(a, b model.NodeDescription) bool {
	// Outbound-only nodes at different sites may have the same private address, so their MACs tell them apart.
	if x, y := a.HomeMAC(), b.HomeMAC(); x != y && !x.IsZero() && !y.IsZero() {
		return false
	}
	return !a.VTEP.IsValid() || !b.VTEP.IsValid() || a.VTEP == b.VTEP || a.GossipAddr == b.GossipAddr
}

package state

import (
	"slices"

	"github.com/swarmnet/swarmnet"
)

// A provider routes an address to whichever node has asked last. So nodes only claim a routed address, and the state
// grants it to one of them. floating.Routed is the nodes' side.

// GrantedTo returns the routed addresses for which a node may run its hook.
func (s *State) GrantedTo(node swarmnet.NodeID) (ids []swarmnet.FloatingID) {
	for a := range s.FloatingAddresses() {
		if a.Spec.Routed && a.Grant.Node == node {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

// regrant follows a change of a node.
func (x *tx) regrant() {
	for _, a := range slices.Collect(x.s.FloatingAddresses()) {
		if next := x.s.nextGrant(a); next != a.Grant {
			a.Grant = next
			put(x, a)
		}
	}
}

// nextGrant returns the grant that follows from the claims. A node loses it only to a stronger claim, and keeps its own
// claim until it is down.
func (s *State) nextGrant(a swarmnet.FloatingAddress) swarmnet.FloatingGrant {
	g := a.Grant
	if !a.Spec.Routed {
		return g
	}
	own, reported := a.ReportOf(g.Node)
	if n, _ := s.Node(g.Node); reported && n.Description.FeatureLevel >= swarmnet.RoutedLevel {
		informed := own.Claim.Grant == g.Number
		if informed && own.Claim.Done {
			g.Done = true
		}
		hookRuns := !g.Done && own.Claim.Strength > 0
		if !informed || hookRuns {
			return g
		}
	} else {
		own = swarmnet.FloatingReport{}
	}
	// A node that returns first repeats the claim that it made when it was cut off.
	best := s.strongest(a, func(r swarmnet.FloatingReport) bool { return r.Claim.Grant == g.Number })
	if best.Claim.Strength > own.Claim.Strength {
		return swarmnet.FloatingGrant{Number: g.Number + 1, Node: best.Node}
	}
	return g
}

// strongest returns the report with the strongest claim among those that count, or the zero value. Of equal ones it
// prefers a holder's, and then the oldest.
func (s *State) strongest(a swarmnet.FloatingAddress, counts func(swarmnet.FloatingReport) bool,
) (best swarmnet.FloatingReport) {
	for _, r := range a.Reports {
		winsTie := r.Claim.Strength == best.Claim.Strength && r.Interface != ""
		better := r.Claim.Strength > best.Claim.Strength || winsTie
		if r.Claim.Strength == 0 || !better || !counts(r) {
			continue
		}
		n, _ := s.Node(r.Node)
		able := n.Status.State == swarmnet.NodeReady && n.Description.FeatureLevel >= swarmnet.RoutedLevel
		if able && a.Spec.Admits(n) {
			best = r
		}
	}
	return best
}

// movedGrant returns the grant after a request to move an address to a node, or to any other.
func (s *State) movedGrant(a swarmnet.FloatingAddress, holder swarmnet.FloatingReport, to swarmnet.NodeID,
) (swarmnet.FloatingGrant, *Rejection) {
	best := s.strongest(a, func(r swarmnet.FloatingReport) bool {
		return r.Node != holder.Node && (to == "" || r.Node == to)
	})
	switch strength := best.Claim.Strength; {
	case strength == 0:
		return a.Grant, reject(FailedPrecondition, "address %s cannot move, because its target has not claimed it "+
			"yet: try again", a.Spec.Name).about(a)
	case strength > swarmnet.WeakestClaim && strength < holder.Claim.Strength: // a hook may have been repaired
		return a.Grant, reject(FailedPrecondition, "address %s would not stay on node %s: it lacks a ready task, "+
			"a data path or a route that the holder has", a.Spec.Name, best.NodeName).about(a)
	}
	return swarmnet.FloatingGrant{Number: a.Grant.Number + 1, Node: best.Node}, nil
}

// revokeGrants drops the grants and claims of a backup. The real holder would release its address to a node that may no
// longer exist.
func (x *tx) revokeGrants() {
	for _, a := range slices.Collect(x.s.FloatingAddresses()) {
		if a.Spec.Routed {
			a.Grant = swarmnet.FloatingGrant{Number: a.Grant.Number + 1}
			a.Reports = nil
			put(x, a)
		}
	}
}

// barFromRouted keeps the hooks of a trial from taking the addresses of the original cluster: no node meets both
// constraints.
func (x *tx) barFromRouted(self swarmnet.NodeID) {
	for _, a := range slices.Collect(x.s.FloatingAddresses()) {
		if a.Spec.Routed {
			a.Spec.Constraints = []string{"node.id==" + string(self), "node.id!=" + string(self)}
			put(x, a)
		}
	}
}

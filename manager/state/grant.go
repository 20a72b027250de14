package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A node gets a routed floating IP by running a hook, and the hosting provider routes it to whichever node has asked
// last. So nodes only claim such an address, and the state grants it to one of them. floating.Routed is the nodes'
// side.
//
// A claim has a Strength: the strongest wins, and 0 means that the node cannot take the address. It depends on the
// node's ready tasks, data path and routes. A failed hook lowers it to WeakestClaim.
//
// Grants are numbered, and Claim.Grant is the number of the last one that the node has seen. The grantee is the node
// with the grant. It sets Claim.Done when its hook has succeeded, and the state copies that to the grant's Done. The
// holder is the node with the address on an interface. A former holder keeps it until the grantee's hook succeeds.

// GrantedTo returns the routed addresses for which a node may run its hook.
func (s *State) GrantedTo(node model.NodeID) (ids []model.FloatingID) {
	for a := range s.FloatingAddresses() {
		if a.Spec.Routed && a.Grant.Node == node {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

// updateGrants computes all grants again after a change of a node.
func (x *tx) updateGrants() {
	for _, a := range slices.Collect(x.s.FloatingAddresses()) {
		if next := x.s.nextGrant(a); next != a.Grant {
			a.Grant = next
			put(x, a)
		}
	}
}

// nextGrant returns the grant that follows from the claims. Here a node loses its grant only to a stronger claim; a
// user's move is in movedGrant. The grantee's claim counts even without a session, until MarkNodeDown deletes its
// report.
func (s *State) nextGrant(a model.FloatingAddress) model.FloatingGrant {
	g := a.Grant
	if !a.Spec.Routed {
		return g
	}
	granteeReport, reported := a.ReportOf(g.Node)
	grantee, _ := s.Node(g.Node)
	if reported && grantee.Description.FeatureLevel >= model.RoutedLevel {
		knowsGrant := granteeReport.Claim.Grant == g.Number
		if knowsGrant && granteeReport.Claim.Done {
			g.Done = true
		}
		// A grantee that can still take the address, but has not reported success, may be running its hook.
		hookRuns := !g.Done && granteeReport.Claim.Strength > 0
		if !knowsGrant || hookRuns { // the grant stays until the grantee has learnt of it, and its hook has ended
			return g
		}
	} else {
		granteeReport = model.FloatingReport{} // without a claim of the grantee, any other claim wins
	}
	// Only claims that know the current grant count. Others are stale: a node that reconnects first repeats the claim that
	// it made while it was cut off.
	best := s.strongestClaim(a, func(r model.FloatingReport) bool { return r.Claim.Grant == g.Number })
	if best.Claim.Strength > granteeReport.Claim.Strength {
		return model.FloatingGrant{Number: g.Number + 1, Node: best.Node}
	}
	return g
}

// strongestClaim returns the report with the strongest claim among the eligible ones, or the zero value. Of equal ones
// it prefers a holder's, and then the oldest.
func (s *State) strongestClaim(a model.FloatingAddress, eligible func(model.FloatingReport) bool,
) (best model.FloatingReport) {
	for _, r := range a.Reports { // oldest first
		isHolder := r.Interface != ""
		winsTie := r.Claim.Strength == best.Claim.Strength && isHolder
		better := r.Claim.Strength > best.Claim.Strength || winsTie
		if r.Claim.Strength == 0 || !better || !eligible(r) {
			continue
		}
		n, _ := s.Node(r.Node)
		able := n.Status.State == model.NodeReady && n.Description.FeatureLevel >= model.RoutedLevel
		if able && a.Spec.Admits(n) {
			best = r
		}
	}
	return best
}

// movedGrant returns the grant after a request to move an address to a node, or to any other if to is empty.
func (s *State) movedGrant(a model.FloatingAddress, holder model.FloatingReport, to model.NodeID,
) (model.FloatingGrant, *Rejection) {
	best := s.strongestClaim(a, func(r model.FloatingReport) bool {
		return r.Node != holder.Node && (to == "" || r.Node == to)
	})
	switch strength := best.Claim.Strength; {
	case strength == 0:
		return a.Grant, reject(FailedPrecondition, "address %s cannot move, because its target has not claimed it "+
			"yet: try again", a.Spec.Name).about(a)
	case strength > model.WeakestClaim && strength < holder.Claim.Strength:
		// The holder's stronger claim would win the address back. WeakestClaim is let through, because it says nothing
		// of the node's real strength. Either the node's fitness is unknown, or its hook has failed and may have been
		// repaired.
		return a.Grant, reject(FailedPrecondition, "address %s would not stay on node %s: it lacks a ready task, "+
			"a data path or a route that the holder has", a.Spec.Name, best.NodeName).about(a)
	}
	return model.FloatingGrant{Number: a.Grant.Number + 1, Node: best.Node}, nil
}

// revokeGrants drops the grants and claims of a backup. Otherwise the real holder would release its address to a node
// that may no longer exist.
func (x *tx) revokeGrants() {
	for _, a := range slices.Collect(x.s.FloatingAddresses()) {
		if a.Spec.Routed {
			a.Grant = model.FloatingGrant{Number: a.Grant.Number + 1}
			a.Reports = nil
			put(x, a)
		}
	}
}

// disableRoutedAddresses keeps a trial restore, which rehearses a restore beside the original cluster, from taking that
// cluster's addresses. It gives them two constraints that no node meets together.
func (x *tx) disableRoutedAddresses(self model.NodeID) {
	for _, a := range slices.Collect(x.s.FloatingAddresses()) {
		if a.Spec.Routed {
			a.Spec.Constraints = []string{"node.id==" + string(self), "node.id!=" + string(self)}
			put(x, a)
		}
	}
}

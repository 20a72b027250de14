package state

import "github.com/swarmnet/swarmnet"

// checkBalancing refuses a spec that a node would not balance as it says. A node that fails the old spec for the same
// reason has joined later. It does not block other changes, and the service's status names it.
func (x *tx) checkBalancing(old, spec swarmnet.ServiceSpec) *Rejection {
	if !spec.HasBalancing() {
		return nil
	}
	if !old.HasBalancing() {
		if r := x.needNodes(swarmnet.BalancingLevel, "a choice of balancing"); r != nil {
			return r
		}
	}
	for n := range x.s.Nodes() {
		described := n.Status.State == swarmnet.NodeReady || n.Status.State == swarmnet.NodeDisconnected
		why := spec.CannotBalance(n.Description)
		if described && why != "" && why != old.CannotBalance(n.Description) {
			return reject(FailedPrecondition, "this balancing is not possible on node %s: %s", n.Name(), why).about(n)
		}
	}
	return nil
}

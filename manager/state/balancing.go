package state

import "github.com/swarmnet/swarmnet/model"

// checkBalancing refuses a spec whose load balancing settings some node cannot apply. If a node cannot apply the old
// spec for the same reason, it has joined later. It then does not block other changes, and the service's status names
// it.
func (x *tx) checkBalancing(old, spec model.ServiceSpec) *Rejection {
	if !spec.HasBalancing() {
		return nil
	}
	if !old.HasBalancing() {
		if r := x.checkNodeLevels(model.BalancingLevel, "a choice of balancing"); r != nil {
			return r
		}
	}
	for n := range x.s.Nodes() {
		hasDescription := n.Status.State == model.NodeReady || n.Status.State == model.NodeDisconnected
		why := spec.CannotBalance(n.Description)
		if hasDescription && why != "" && why != old.CannotBalance(n.Description) {
			return reject(FailedPrecondition, "this balancing is not possible on node %s: %s", n.Name(), why).about(n)
		}
	}
	return nil
}

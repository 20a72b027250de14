package state

import (
	"math"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A node has two roles. Spec.Role is the one that a user wants, and Role the one in the node's current certificate.

func (x *tx) node(id model.NodeID) (model.Node, *Rejection) {
	if it, ok := x.s.nodes.get(string(id)); ok {
		return it.v, nil
	}
	return model.Node{}, reject(NotFound, "node %s does not exist", id).about(model.Node{ID: id})
}

func (c CreateNode) apply(x *tx) *Rejection {
	n := c.Node
	switch {
	case !model.ValidID(n.ID):
		return reject(InvalidArgument, "%q is not the id of a node", n.ID)
	case x.s.nodes.has(string(n.ID)):
		return reject(AlreadyExists, "node %s exists already", n.ID)
	}
	if err := n.Spec.Validate(); err != nil {
		return invalid(err)
	}
	if r := x.checkNodeNameFree(n.ID, n.Spec.Name); r != nil {
		return r
	}
	var ok bool
	if n.Index, ok = x.s.freeNodeIndex(); !ok {
		return reject(FailedPrecondition, "the cluster has %d nodes, which is all that it can have: remove one first", math.MaxUint16)
	}
	n.Epoch, n.RaftID, n.Ingress = 0, 0, nil
	n.Status = model.NodeStatus{Since: x.m.At}
	put(x, n)
	x.result.ID = string(n.ID)
	return nil
}

// checkNodeNameFree checks that no other node has the name that a user sets. Hostnames, in contrast, may be shared by
// several nodes; a reference by such a name is ambiguous.
func (x *tx) checkNodeNameFree(id model.NodeID, name string) *Rejection {
	if name == "" {
		return nil
	}
	for k := range x.s.index[byNodeName].prefix(name + sep) {
		if other := lastPart(k); other != string(id) {
			return reject(AlreadyExists, "node %s has the name %s already: choose another", model.ShortID(other), name)
		}
	}
	return nil
}

// freeNodeIndex returns the lowest Node.Index that is not in use.
func (s *State) freeNodeIndex() (uint16, bool) {
	want := uint16(1)
	for k := range s.index[byNodeIndex].all() {
		if fromBE16(k) != want {
			break
		}
		if want == math.MaxUint16 {
			return 0, false
		}
		want++
	}
	return want, true
}

func (c UpdateNode) apply(x *tx) *Rejection {
	n, r := x.node(c.ID)
	if r != nil {
		return r
	}
	if err := c.Spec.Validate(); err != nil {
		return invalid(err)
	}
	if specChanged(c.Version, n.SpecUpdated, n.Meta) {
		return reject(FailedPrecondition, "node %s was changed meanwhile: read it again and repeat the change", n.Name()).because(wire.ReasonVersionChanged).about(n)
	}
	if r := x.checkNodeNameFree(n.ID, c.Spec.Name); r != nil {
		return r
	}
	if n.Spec.Role == model.RoleManager && c.Spec.Role == model.RoleWorker {
		if r := x.checkDemotion(n); r != nil {
			return r
		}
	}
	if n.Spec.Role == model.RoleWorker && c.Spec.Role == model.RoleManager {
		if r := x.checkPromotion(n); r != nil {
			return r
		}
	}
	n.Spec = c.Spec
	put(x, n)
	x.updateGrants() // the labels and the availability decide which node may have a routed floating IP
	return nil
}

// checkPromotion refuses a node with an older version than the managers need. It only checks nodes that are up, because
// only they have reported their version.
func (x *tx) checkPromotion(n model.Node) *Rejection {
	if n.Description.OutboundOnly {
		return reject(FailedPrecondition, "node %s is outbound-only, and a manager must accept connections", n.Name())
	}
	level, nodeLevel := x.s.Level(), max(1, n.Description.FeatureLevel) // a node that reports no level has level 1
	if n.Status.State != model.NodeReady || nodeLevel >= level {
		return nil
	}
	return reject(FailedPrecondition, "node %s cannot be a manager: the cluster has feature level %d, and its version of swarmnet, %s, knows %d: upgrade it first",
		n.Name(), level, n.Description.Version, nodeLevel)
}

// checkDemotion refuses a demotion that would leave the managers without a majority. A manager that is not up may be
// demoted even then, because that takes no vote away.
func (x *tx) checkDemotion(n model.Node) *Rejection {
	var remaining, ready int
	for o := range x.s.Nodes() {
		if o.ID != n.ID && o.Spec.Role == model.RoleManager {
			remaining++
			if o.Status.State == model.NodeReady && !x.isManagerStopped(o) {
				ready++
			}
		}
	}
	switch {
	case remaining == 0:
		return reject(FailedPrecondition, "node %s is the last manager: promote another node first", n.Name()).about(n).field("role")
	case ready < remaining/2+1 && n.Status.State == model.NodeReady:
		return reject(FailedPrecondition, "without node %s only %d of %d managers would be up, which is no majority: bring the others back first",
			n.Name(), ready, remaining)
	}
	return nil
}

func (c SetNodeRole) apply(x *tx) *Rejection {
	n, r := x.node(c.ID)
	if r != nil {
		return r
	}
	if c.Role > model.RoleManager {
		return reject(InvalidArgument, "role %s does not exist: worker and manager do", c.Role)
	}
	if n.Role != c.Role {
		n.Role = c.Role
		put(x, n)
	}
	return nil
}

func (c SetNodeCert) apply(x *tx) *Rejection {
	n, r := x.node(c.ID)
	if r != nil {
		return r
	}
	if c.Role > model.RoleManager {
		return reject(InvalidArgument, "role %s does not exist: worker and manager do", c.Role)
	}
	if n.Role != c.Role || n.CertSerial != c.Serial || n.RootStage != c.RootStage {
		n.Role, n.CertSerial, n.RootStage = c.Role, c.Serial, c.RootStage
		put(x, n)
	}
	return nil
}

func (c AssignRaftID) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r != nil {
		return r
	}
	if n.RaftID == 0 {
		n.RaftID = x.s.nextRaftID
		x.s.nextRaftID++
		put(x, n)
	}
	x.result.RaftID = n.RaftID
	return nil
}

func (c SetRaftID) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r != nil {
		return r
	}
	if c.RaftID == 0 || c.RaftID == math.MaxUint64 { // nextRaftID would overflow after the latter
		return reject(InvalidArgument, "%d is not a raft id", c.RaftID)
	}
	for o := range x.s.Nodes() {
		if o.ID != n.ID && o.RaftID == c.RaftID {
			return reject(AlreadyExists, "node %s has the raft id %d", o.Name(), c.RaftID)
		}
	}
	if n.RaftID == c.RaftID {
		return nil
	}
	n.RaftID = c.RaftID
	put(x, n)
	x.s.nextRaftID = max(x.s.nextRaftID, c.RaftID+1)
	return nil
}

func (c ClearRaftID) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r != nil {
		return r
	}
	if n.RaftID != 0 {
		n.RaftID = 0
		put(x, n)
	}
	return nil
}

func (c RemoveNode) apply(x *tx) *Rejection {
	n, r := x.node(c.ID)
	switch {
	case r != nil:
		return r
	case n.Spec.Role == model.RoleManager || n.Role == model.RoleManager || n.RaftID != 0:
		return reject(FailedPrecondition, "node %s is a manager: demote it first", n.Name()).about(n).field("role")
	case n.Status.State == model.NodeReady && !c.Force:
		return reject(FailedPrecondition, "node %s is up: let it leave first, or force its removal", n.Name()).because(wire.ReasonNeedsForce).about(n).field("force")
	}
	x.orphanTasksOf(n, "its node was removed")
	for _, t := range x.sandboxesOn(n.ID) {
		x.detachSandbox(t, allNetworks)
	}
	x.setFloatingReports(n, nil)
	remove[model.Node](x, n.ID)
	// Now that the node is gone, putVolume deletes those records of its volumes that are of no further use.
	for _, v := range slices.Collect(x.s.Shared().VolumesByNode(n.ID)) {
		x.putVolume(*v)
	}
	for _, b := range slices.Collect(x.s.Shared().BindsByNode(n.ID)) {
		remove[model.BindSource](x, b.ID)
	}
	// Replace the cluster's keys, so that the removed node is shut out.
	x.rotateTunnelKeys()
	x.expireGossipKeys()
	return nil
}

package homes

import (
	"slices"

	"github.com/swarmnet/swarmnet"
)

// networkPeers returns the next tasks of the other slots that share the task's network namespace.
func (k seeker) networkPeers() (peers []seeker) {
	for _, v := range k.s.Shared().NetworkGroup(k.service) {
		if v.ID != k.Service {
			peers = append(peers, k.Finder.seeker(new(v.NextTask(k.Slot))))
		}
	}
	return peers
}

// withNetworkPeers adds the networkPeers of some slots, except for those whose data is on another node.
func withNetworkPeers(slots []seeker, node swarmnet.NodeID) []seeker {
	elsewhere := func(m seeker) bool { return m.Spec.HasData() && m.slot.Node != "" && m.slot.Node != node }
	for _, k := range slots {
		slots = append(slots, slices.DeleteFunc(k.networkPeers(), elsewhere)...)
	}
	return slots
}

// sharedThings says what ties the slots of a group together.
func sharedThings(others []seeker) string {
	if slices.ContainsFunc(others, func(m seeker) bool { return m.networkPeers() != nil }) {
		return "volumes or a network"
	}
	return "volumes"
}

// Apart returns the reason why a task waits whose data is not on the node of a slot that shares its network.
func (f Finder) Apart(t *swarmnet.Task, h Home, peer string, node swarmnet.NodeID) error {
	k := f.seeker(t)
	c := swarmnet.CauseAwaitsUser.Of(t.SlotName())
	c.Advice = k.releaseAdvice(node)
	for _, s := range k.sources() {
		if s.data == nil || s.data.Node == node || !f.isReady(node) {
			continue
		}
		to := *f.s.Shared().Node(node)
		g, err := f.movingGroup(s.Name, to)
		if err == nil && g.volumes[0] == s.data && f.checkGroup(g, to, false) == nil {
			c.Advice = "`swarmnet volume move " + s.Name + " " + f.Name(node) + "` takes the data along"
		}
	}
	return c.Errorf("%s waits for a decision (its data is on node %s, but it shares the network of %s on %s): %s",
		t.SlotName(), f.Name(h.Node), peer, f.Name(node), c.Advice)
}

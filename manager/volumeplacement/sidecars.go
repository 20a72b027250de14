package volumeplacement

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// An owner and its sidecars must be on one node, and so must all their data.

// namespacePeers returns the next tasks of the other slots that share the task's network namespace.
func (vt volumeTask) namespacePeers() (peers []volumeTask) {
	for _, v := range vt.state.Shared().NetworkGroup(vt.service) {
		if v.ID != vt.Service {
			peers = append(peers, vt.Finder.volumeTaskOf(new(v.NextTask(vt.Slot))))
		}
	}
	return peers
}

// peersOutsideGroup returns those namespacePeers that no volume takes along with the task.
func (vt volumeTask) peersOutsideGroup() []volumeTask {
	peers := vt.namespacePeers()
	if peers == nil {
		return nil
	}
	group := vt.otherGroupMembers()
	return slices.DeleteFunc(peers, func(peer volumeTask) bool {
		return slices.ContainsFunc(group, func(m volumeTask) bool { return m.slot.ID == peer.slot.ID })
	})
}

// withNamespacePeers adds the namespacePeers of some slots that are on node. It leaves out a peer whose data is already
// on another node: a move or a release from this node does not take that data along.
func withNamespacePeers(slots []volumeTask, node model.NodeID) []volumeTask {
	elsewhere := func(m volumeTask) bool { return m.Spec.HasData() && m.slot.Node != "" && m.slot.Node != node }
	for _, vt := range slots {
		slots = append(slots, slices.DeleteFunc(vt.namespacePeers(), elsewhere)...)
	}
	return slots
}

// describeShared says, for a message, what some slots that change nodes together have in common.
func describeShared(others []volumeTask) string {
	if slices.ContainsFunc(others, func(m volumeTask) bool { return m.namespacePeers() != nil }) {
		return "volumes or a network"
	}
	return "volumes"
}

// Apart returns the error for a task that waits because its data is on loc.Node, but peer, a slot whose network
// namespace it shares, is on node.
func (f Finder) Apart(t *model.Task, loc Home, peer string, node model.NodeID) error {
	vt := f.volumeTaskOf(t)
	c := model.CauseAwaitsUser.Of(t.SlotName())
	c.Advice = vt.namespaceMoveAdvice(node)
	if c.Advice == "" {
		c.Advice = cmp.Or(vt.namespaceMoveAdvice(loc.Node), vt.releaseAdvice(node))
	}
	return c.Errorf("%s waits for a decision (its data is on node %s, but it shares the network of %s on %s): %s",
		t.SlotName(), f.Name(loc.Node), peer, f.Name(node), c.Advice)
}

// namespaceMoveAdvice returns a command that moves data of the task, or of a task in its network namespace, to a node.
// The command names one volume, because a move takes the peers' volumes on the same node along. It returns "" unless
// all these tasks can run there, and all their volumes can be moved there.
func (vt volumeTask) namespaceMoveAdvice(node model.NodeID) (advice string) {
	if !vt.takesContainers(node) {
		return ""
	}
	to := *vt.state.Shared().Node(node)
	for _, m := range append(vt.namespacePeers(), vt) {
		if m.checkTaskMove(to, withoutForce) != nil {
			return ""
		}
		for _, s := range m.sources() {
			if s.dataCopy == nil || s.dataCopy.Node == node {
				continue
			}
			if g, possible := vt.tryMove(s.dataCopy, to); !possible || g.hasNamesakeOf(m.dataCopies()) {
				return ""
			}
			advice = "`swarmnet volume move " + s.Name + " " + to.Name() + "` takes the data along"
		}
	}
	return advice
}

package volumeplacement

import (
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

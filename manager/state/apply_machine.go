package state

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A node's data is on a machine, but nodes and machines do not always correspond. A cloned machine has the node
// identity of its original. A machine that joins again becomes a new node.

// ErrSuspectedClone is the reason why a node that may be a clone gets no slot with data.
var ErrSuspectedClone = model.CauseClone.Errorf("it may be a clone")

// originalMachine returns Node.Original for a node that sends a new description. That is nil if the description
// resembles the machine that first had the identity. Otherwise it is that machine, and the node may be a clone.
func originalMachine(n model.Node, description model.NodeDescription) *model.Machine {
	machine := cmp.Or(n.Original, new(n.Description.Machine()))
	if machine.Resembles(description.Machine()) {
		return nil
	}
	return machine
}

// stopStartsOnClone ends the tasks with data that a suspected clone would start.
func (x *tx) stopStartsOnClone(n model.Node) {
	for _, t := range slices.Collect(x.s.TasksByNode(n.ID)) {
		if isStartingWithData(t) {
			x.orphanTask(t, "its node may be a clone")
		}
	}
}

// isStartingWithData reports whether a slot's task with data has a node, but is not known to run.
func isStartingWithData(t model.Task) bool {
	st := t.Status.State
	return t.Slot != 0 && t.Spec.HasData() && st >= model.TaskAssigned && st < model.TaskRunning
}

func (c ConfirmNode) apply(x *tx) *Rejection {
	n, r := x.node(c.ID)
	if r != nil || n.Original == nil {
		return r
	}
	n.Original = nil
	put(x, n)
	return CloseSession{n.ID, n.Epoch, n.Status.Manager}.apply(x) // its next session reports its volumes
}

// inheritFromFormerNode gives a new node the slots and volumes that its host had as another node.
func (x *tx) inheritFromFormerNode(n model.Node, former model.NodeID) {
	formerNode, exists := x.s.Node(former)
	otherVTEP := formerNode.Description.VTEP != n.Description.VTEP
	// Outbound-only nodes at different sites may have the same private address, so the MAC tells them apart.
	otherOutboundHost := formerNode.Description.OutboundOnly && formerNode.Description.MAC != n.Description.MAC
	upOnOtherHost := formerNode.Status.State == model.NodeReady && (otherVTEP || otherOutboundHost)
	if former == "" || former == n.ID || upOnOtherHost {
		return
	}
	if originalMachine(formerNode, n.Description) != nil { // the new node may be a clone of the former one
		return
	}
	if exists {
		formerNode.VolumesPending = false
		put(x, formerNode)
		x.orphanTasksOf(formerNode, "its host has joined again")
	}
	for _, old := range slices.Collect(x.s.Shared().VolumesByNode(former)) {
		v := *old
		v.ID, v.Node = model.VolumeCopyID(v.Name, n.ID), n.ID
		remove[model.VolumeCopy](x, old.ID)
		put(x, v)
	}
	for _, old := range slices.Collect(pointers(&x.s.slots)) {
		if sl := *old; sl.Node == former {
			sl.Node = n.ID
			put(x, sl)
		}
	}
	if x.s.Level() >= model.DecisionLevel {
		x.inheritBinds(n.ID, former)
	}
}

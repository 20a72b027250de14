package state

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet"
)

// A node's data is on a machine. Two machines may have one node's identity, and one machine may become a new node.

// ErrSuspectedClone is the reason why such a node gets no slot with data.
var ErrSuspectedClone = swarmnet.CauseClone.Errorf("it may be a clone")

// original returns Node.Original for a node that now has another description.
func original(n swarmnet.Node, now swarmnet.NodeDescription) *swarmnet.Machine {
	was := cmp.Or(n.Original, new(n.Description.Machine()))
	if was.Resembles(now.Machine()) {
		return nil
	}
	return was
}

// holdBackSlots ends the tasks with data that a suspected clone would start.
func (x *tx) holdBackSlots(n swarmnet.Node) {
	for _, t := range slices.Collect(x.s.TasksByNode(n.ID)) {
		if aboutToStart(t) {
			x.giveUp(t, "its node may be a clone")
		}
	}
}

// aboutToStart reports whether a slot's task with data has a node, but is not known to run.
func aboutToStart(t swarmnet.Task) bool {
	st := t.Status.State
	return t.Slot != 0 && t.Spec.HasData() && st >= swarmnet.TaskAssigned && st < swarmnet.TaskRunning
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

// inherit gives a new node the slots and volumes that its host had as another node.
func (x *tx) inherit(n swarmnet.Node, former swarmnet.NodeID) {
	was, exists := x.s.Node(former)
	elsewhere := was.Status.State == swarmnet.NodeReady &&
		(was.Description.VTEP != n.Description.VTEP ||
			was.Description.OutboundOnly && was.Description.MAC != n.Description.MAC)
	if former == "" || former == n.ID || elsewhere || original(was, n.Description) != nil {
		return
	}
	if exists {
		was.VolumesPending = false
		put(x, was)
		x.endTasksOf(was, "its host has joined again")
	}
	for _, old := range slices.Collect(x.s.Shared().VolumesByNode(former)) {
		v := *old
		v.ID, v.Node = swarmnet.VolumeCopyID(v.Name, n.ID), n.ID
		remove[swarmnet.VolumeCopy](x, old.ID)
		put(x, v)
	}
	for _, old := range slices.Collect(pointers(&x.s.slots)) {
		if sl := *old; sl.Node == former {
			sl.Node = n.ID
			put(x, sl)
		}
	}
	if x.s.Level() >= swarmnet.DecisionLevel {
		x.inheritBinds(n.ID, former)
	}
}

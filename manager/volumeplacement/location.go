package volumeplacement

import (
	"fmt"
	"sync"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// This file finds the data node of a slot: the node that has its data. It combines the task's sources, each of which
// says which node's copy of one volume the task needs (source.go). A release is a user's permission to start without
// that data.

// Home says where the next task of a slot must run because of its data. If Node and Undecided are empty, it may run on
// any node.
type Home struct {
	// Node is the slot's data node.
	Node model.NodeID
	// Undecided is a message that says why a person must choose one of Choices, or "".
	Undecided string
	// Choices are the nodes that the task should prefer, because they have copies of its volumes.
	Choices []model.NodeID
	// Unheard is a node that has not reported its volumes yet, or "". The other fields may change when it does.
	Unheard model.NodeID
	// Released is set if a user has allowed the task to start without its data.
	Released bool
}

// Finder answers where the data of tasks is. The nodes of its state must not change while it is in use.
type Finder struct {
	state          *state.State
	unreportedNode func() model.NodeID // caches firstUnreportedNode
}

// In returns a Finder for a state.
func In(s *state.State) Finder {
	return Finder{s, sync.OnceValue(func() model.NodeID { return firstUnreportedNode(s, "") })}
}

// firstUnreportedNode returns a node other than except that has yet to report its volumes, or "".
func firstUnreportedNode(s *state.State, except model.NodeID) model.NodeID {
	for n := range s.Shared().Nodes() {
		if state.AwaitsVolumeList(n) && n.ID != except {
			return n.ID
		}
	}
	return ""
}

// Of returns where a task with a slot and data must run.
func (f Finder) Of(t *model.Task) Home {
	vt := f.volumeTaskOf(t)
	sources := vt.sources()
	b := vt.dataBinds()
	loc := vt.locateByData(vt.sourcesThatCount(sources, b.Holder()), b.Holder())
	if b.Undecided != "" {
		loc = Home{Undecided: b.Undecided, Choices: []model.NodeID{b.Choice}}
	}
	if loc.Node == "" && loc.Undecided == "" {
		loc.Node = vt.nodeUsedSinceBackup()
	}
	if loc.Node == "" && loc.Undecided == "" {
		loc = vt.locateWithoutData(sources)
	}
	loc.Released = vt.isReleased() // false if the release has lapsed
	if loc.Released {              // it may go anywhere, but prefers the nodes that have some of its data
		loc.Choices = nodesWithCurrentCopy(sources)
	}
	for _, s := range sources {
		// A slot that has not used the volume, or whose record is from a backup, may have its data on any node.
		if vt.lastUsedCopy(s.Name) == nil || vt.isFromBackup() {
			loc.Unheard = f.unreportedNode()
		}
	}
	// A replica that has not started in the backup may have done so since, and must not get the volume of another.
	if vt.isFromBackup() && !vt.slot.Used && vt.hasPerNodeData() {
		loc.Unheard = f.unreportedNode()
	}
	return loc
}

// locateByData returns the node that has all data of the task. If the data is on several nodes, or it is unclear which
// copy counts, the result is Undecided. If no data ties the task to a node, the result is empty.
// holder is the node that its bind mounts need, or "".
func (vt volumeTask) locateByData(sources []source, holder model.NodeID) (loc Home) {
	firstData := "" // names the data on loc.Node, for the message
	// Per-node volumes are on the slot's node, once a task has used that (slot.Used). They tie a pinned task to it, which
	// is one that waits for a lost node. So do bind mounts about which the nodes report nothing.
	keepsNode := vt.slot.Used && !vt.isReleased() && !vt.isJob && vt.hasUnreportedData() && vt.Pinned()
	if keepsNode {
		loc.Node = vt.slot.Node
		firstData = "its other data"
	} else if holder != "" {
		loc.Node = holder
		firstData = "its other data"
	}
	for _, s := range sources {
		switch {
		case s.optional:
			// It is a new replica, which may start without this volume's data.
		case s.candidates != nil:
			// Several copies may have the data, or only outdated ones are left.
			loc.Undecided = vt.describeCandidates(s)
			loc.Choices = append(loc.Choices, nodesOf(newestFirst(s.candidates))...)
		case s.dataCopy == nil:
			// The volume has no data yet.
		case loc.Node == "":
			loc.Node = s.dataCopy.Node
			firstData = vt.DescribeVolume(s.Name)
		case loc.Node != s.dataCopy.Node:
			loc.Choices = append(loc.Choices, loc.Node, s.dataCopy.Node)
			loc.Undecided = fmt.Sprintf("%s is on %s, but %s on %s",
				firstData, vt.describeNode(loc.Node), vt.DescribeVolume(s.Name), vt.describeNode(s.dataCopy.Node))
		}
	}
	if loc.Undecided != "" && loc.Node != "" { // that node is then only one of the choices
		loc.Choices = append(loc.Choices, loc.Node)
		loc.Node = ""
	}
	return loc
}

// nodeUsedSinceBackup returns the node on which a pinned replica has written to its per-node volumes, although it had not
// started in the backup from which the cluster was restored, or "".
func (vt volumeTask) nodeUsedSinceBackup() model.NodeID {
	if !vt.isFromBackup() || vt.slot.Used || vt.slot.Released || vt.isJob || !vt.Pinned() {
		return ""
	}
	// An earlier service of the same name may have left copies, which tie nothing.
	isOwn := func(c *model.VolumeCopy) bool {
		return vt.isLastWriterOf(c) && c.MayHaveData() && !c.Outdated && c.Written.After(vt.slot.Meta.CreatedAt)
	}
	for _, u := range vt.uses {
		if own := filter(vt.state.Shared().Copies(u.Name), isOwn); u.Writes && !vt.isTracked(u) && len(own) > 0 {
			return newestFirst(own)[0].Node
		}
	}
	return ""
}

// locateWithoutData returns the node, or the preferred nodes, of a task that no recorded data ties to a node.
func (vt volumeTask) locateWithoutData(sources []source) Home {
	// Data that ties the task was handled by locateByData. What is left is optional data, whose node a new replica
	// prefers.
	for _, s := range sources {
		if s.dataCopy != nil && !vt.wasPlaced() {
			return Home{Choices: []model.NodeID{s.dataCopy.Node}}
		}
	}
	// The task's volumes have no data yet. But a service that shares them may have other data, which then decides the
	// node.
	loc := vt.locateByPartners()
	switch {
	case loc.Node != "" || vt.slot.Released: // a partner's data or a release outweighs the slot's own node
	case vt.wasPlaced(): // it stays where its last task was
		loc = Home{Node: vt.slot.Node}
	case vt.slot.Node != "": // the slot has a node, but no task has been there yet
		loc.Choices = []model.NodeID{vt.slot.Node}
	case loc.Choices == nil:
		loc.Choices = vt.nodesWithVolumes()
	}
	return loc
}

// nodesWithCurrentCopy returns the nodes with a current copy of one of the sources.
func nodesWithCurrentCopy(sources []source) (nodes []model.NodeID) {
	for _, s := range sources {
		if s.dataCopy != nil && s.dataCopy.Current() {
			nodes = append(nodes, s.dataCopy.Node)
		}
		nodes = append(nodes, nodesOf(filter(s.candidates, isCurrent))...)
	}
	return nodes
}

// nodesWithVolumes returns the nodes that already have a volume of the task. If a slot of the same name has written to
// some, only those count, so that the slots of a service that is deployed again return to their nodes. Otherwise copies
// with data beat empty ones.
func (vt volumeTask) nodesWithVolumes() []model.NodeID {
	var writtenBySlot, filled, empty copies
	for _, u := range vt.uses {
		for _, c := range vt.state.Shared().Copies(u.Name) {
			ofOtherSlot := vt.state.Shared().HasSlot(c) && !vt.isLastWriterOf(c) // HasSlot: some slot uses c
			// A task that goes wherever its data is (Follows) is drawn to any copy. A replica, which gets the volume of
			// its node, is drawn only to data that is not another slot's.
			attracts := u.Follows || (c.MayHaveData() && !ofOtherSlot)
			if c.Outdated || !attracts {
				continue
			}
			switch {
			case c.Writer == vt.SlotName():
				writtenBySlot = append(writtenBySlot, c)
			case c.MayHaveData():
				filled = append(filled, c)
			default:
				empty = append(empty, c)
			}
		}
	}
	switch {
	case writtenBySlot != nil:
		return nodesOf(writtenBySlot)
	case filled != nil:
		return nodesOf(filled)
	}
	return nodesOf(empty)
}

// WithData returns the nodes that may have data in one of a task's volumes, current or not.
func (f Finder) WithData(t *model.Task) (nodes []model.NodeID) {
	for _, u := range f.volumeTaskOf(t).uses {
		nodes = append(nodes, nodesOf(filter(f.state.Shared().Copies(u.Name), mayHaveData))...)
	}
	return nodes
}

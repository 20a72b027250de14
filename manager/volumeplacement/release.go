package volumeplacement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A release is a user's permission for a slot to start without its data, on a chosen node or on any. The slot's group
// goes along: the slots that share its volumes. A copy is the volume of one name on one node, and a decision records
// which copy is the current one.

// Release completes the command c. If that names a node, it adds the decision that makes the copies there current. It
// also returns lines that tell the consequences. The command is nil if the slot has already gone along with another
// one.
func (f Finder) Release(c state.ReleaseSlot) (state.Command, []string, error) {
	service := f.state.Shared().Service(c.Service)
	if service == nil {
		return c, nil, nil
	}
	vt := f.volumeTaskOf(new(service.NextTask(c.Slot)))
	if !vt.slotExists() { // it would count as a new member of the group, for which others must stop
		return nil, nil, fmt.Errorf("%s waits for no node: `swarmnet service ps %s` shows the slots",
			vt.SlotName(), service.Spec.Name)
	}
	asksForOtherNode := c.Node != "" && c.Node != vt.slot.Node
	// The release of another slot may have taken this one along, so that it runs again.
	hasGoneAlong := vt.slot.Carried && vt.hasLiveTask() && !f.AwaitsLostTask(vt.Task)
	if hasGoneAlong && !asksForOtherNode && !c.Stop {
		return nil, []string{vt.SlotName() + " has already gone to " + f.Name(vt.slot.Node) + " with its group"}, nil
	}
	// A running writer that would go along, given the present constraints, needs --stop.
	carried := vt.slotsCarriedTo(c.Node)
	for _, m := range carried {
		if m.isWriter() && m.hasLiveTask() && !c.Stop {
			return nil, nil, fmt.Errorf("%s shares %s with %s, and still runs: add --stop to release both",
				m.SlotName(), describeShared(carried), vt.SlotName())
		}
	}
	if c.Node != "" {
		c.Decision = new(f.Decide(vt.Task, c.Node))
	} else {
		// The message names the whole group, because constraints may change until the slot finds a node.
		carried = vt.otherGroupMembers()
	}
	return c, vt.describeRelease(carried, c.Node), nil
}

// slotExists reports whether the slot has a record or a task.
func (vt volumeTask) slotExists() bool {
	for range vt.state.TasksBySlot(vt.Service, vt.Slot) {
		return true
	}
	_, hasRecord := vt.state.Slot(vt.Service, vt.Slot)
	return hasRecord
}

// isReleased reports whether the release of the slot still holds. It lapses if the slot would leave data about which the
// user was not told. That is so if the group or its data changes before the slot has found a node.
func (vt volumeTask) isReleased() bool {
	if !vt.slot.Released {
		return false
	}
	others := vt.otherGroupMembers()
	changedLater := func(m volumeTask) bool { return !m.slot.Released && vt.isAfterRelease(m.slot.Meta) }
	if slices.ContainsFunc(others, changedLater) {
		return false
	}
	hasNewData := func(c *model.VolumeCopy) bool {
		isNew := vt.mayBeWrittenSinceRelease(c, others) || vt.mayBeMountedSinceRelease(c.Name)
		return isNew && c.MayHaveData() && !vt.Dispensable(c)
	}
	return !slices.ContainsFunc(slices.Concat(vt.copiesLeftBehind(others), vt.perNodeCopies()), hasNewData)
}

// isAfterRelease reports whether an object was written after the slot's pending release.
func (vt volumeTask) isAfterRelease(m model.Meta) bool { return m.Updated > vt.slot.Meta.Updated }

// mayBeWrittenSinceRelease reports whether a container, an import or a person may have changed a copy after the release.
// The writes of the slot's own service and of its group do not count, because those may run until they are replaced.
// It goes by the order of the log instead of file times, because the node's clock may differ from the leader's.
func (vt volumeTask) mayBeWrittenSinceRelease(c *model.VolumeCopy, group []volumeTask) bool {
	isWriter := func(m volumeTask) bool { return strings.HasPrefix(c.Writer, m.ServiceName+".") }
	isWrittenByGroup := isWriter(vt) || slices.ContainsFunc(group, isWriter)
	return c.HasData && vt.isAfterRelease(c.Meta) && !isWrittenByGroup
}

// mayBeMountedSinceRelease reports whether an update after the release may have added a volume to the slot. The state
// does not have the spec at the release, so each volume counts that the slot has yet to use.
func (vt volumeTask) mayBeMountedSinceRelease(name string) bool {
	isUpdatedLater := vt.isAfterRelease(vt.service.Meta) && vt.service.Update.Started.After(vt.slot.Meta.UpdatedAt)
	return isUpdatedLater && vt.hasTrackedVolume(name) && vt.lastUsedCopy(name) == nil
}

// describeRelease names the slots that a release takes along, and all data that they leave. node may be empty.
func (vt volumeTask) describeRelease(carried []volumeTask, node model.NodeID) (lines []string) {
	if carried != nil {
		lines = append(lines, vt.SlotName()+" takes "+slotNames(carried)+" along as far as their constraints allow, "+
			"because they share "+describeShared(carried))
	}
	for _, m := range slices.Concat([]volumeTask{vt}, carried) {
		leavesUsedNode := m.slot.Used && m.slot.Node != node
		if m.hasBindsOrPerNodeData() && leavesUsedNode && !m.isLostHostReplacedBy(node) {
			lines = append(lines, "the bind mounts and per-node volumes of "+m.SlotName()+" stay on "+
				vt.describeNode(m.slot.Node))
		}
	}
	for _, s := range vt.sources() {
		// Only outdated copies are left. Even if the current one turns up again, this release outweighs it.
		if s.head != nil && s.head.Outdated {
			lines = append(lines, "the data of "+vt.DescribeVolume(s.Name)+
				" stays behind, even if a node reports its later copy")
		}
	}
	for _, c := range vt.copiesLeftBehind(carried) {
		instead := "on another node it starts empty, or on an old copy if every node has one"
		if there, _ := vt.state.Volume(c.Name, node); node != "" {
			instead = "the tasks get the copy on " + vt.describeCopies(copies{&there})
		}
		replacesLostHost := node != "" && vt.state.Shared().Node(c.Node) == nil
		if replacesLostHost && hasDeviceOption(c.Name, append([]volumeTask{vt}, carried...)) {
			continue // as with a bind mount, the user has provided the files
		}
		if c.Node != node && !vt.Dispensable(c) {
			lines = append(lines, "the data of "+vt.DescribeVolume(c.Name)+" stays on "+vt.describeNode(c.Node)+": "+instead)
		}
	}
	return append(lines, vt.describeSeparateVolumes(node)...)
}

// describeSeparateVolumes names the slots that go on using a copy which the user could have chosen for the task. They
// are in another branch, so the release does not take them along.
func (vt volumeTask) describeSeparateVolumes(node model.NodeID) (lines []string) {
	for _, s := range vt.sources() {
		for _, c := range s.candidates {
			inOtherBranch := c.Current() && (s.head == nil || c.Branch != s.head.Branch)
			if users := vt.followersOf(c); inOtherBranch && c.Node != node && users != nil {
				lines = append(lines, "the separate volume "+c.Name+" on "+vt.describeNode(c.Node)+" remains in use by "+
					slotNames(users))
			}
		}
	}
	return lines
}

// isLostHostReplacedBy reports whether the slot's node was removed, and the chosen one has its per-node volumes.
func (vt volumeTask) isLostHostReplacedBy(node model.NodeID) bool {
	lacks := func(c *model.VolumeCopy) bool {
		there, _ := vt.state.Volume(c.Name, node)
		return !there.MayHaveData()
	}
	return node != "" && vt.state.Shared().Node(vt.slot.Node) == nil && !slices.ContainsFunc(vt.perNodeCopies(), lacks)
}

// slotsCarriedTo returns the slots that a release to a node takes along. If node is empty, it returns those that a
// release to any suitable node might take along.
func (vt volumeTask) slotsCarriedTo(node model.NodeID) []volumeTask {
	others := vt.otherGroupMembers()
	if others == nil {
		return nil
	}
	nodes := []model.NodeID{node}
	if node == "" {
		const maxNodes = 8
		nodes = vt.suitableNodes(others)
		nodes = nodes[:min(len(nodes), maxNodes)]
	}
	carried := map[string]bool{}
	// The search ends early once all members are known to go along.
	for i := 0; i < len(nodes) && len(carried) < len(others); i++ {
		for _, id := range vt.Decide(vt.Task, nodes[i]).Carried {
			carried[id] = true
		}
	}
	var out []volumeTask
	for _, m := range others {
		if carried[m.slot.ID] {
			out = append(out, m)
		}
	}
	return out
}

// copiesLeftBehind returns the copies that the task and the slots in others would leave behind by changing nodes
// together. Those include all copies with the task's data.
func (vt volumeTask) copiesLeftBehind(others []volumeTask) copies {
	out := vt.dataCopies()
	var inGroup copies
	for _, s := range vt.sources() {
		if s.head != nil {
			inGroup = append(inGroup, vt.groupOf(s.head, vt.slot.ID).volumes...)
		}
	}
	for _, m := range others {
		for _, c := range m.dataCopies() {
			// m leaves a copy behind if the whole group does, or if m is a replica, which gets the volume of its new
			// node. Any other copy of m stays the current one, and m keeps waiting for it.
			isLeft := slices.Contains(inGroup, c) || !m.followsVolume(c.Name)
			if isLeft && !slices.Contains(out, c) {
				out = append(out, c)
			}
		}
	}
	return out
}

// dataCopies returns the copies that have the task's data. If it is unclear which copy of a volume that is, it returns
// all candidates.
func (vt volumeTask) dataCopies() (out copies) {
	for _, s := range vt.sources() {
		if s.dataCopy != nil {
			out = append(out, s.dataCopy)
		}
		out = append(out, s.candidates...)
	}
	return out
}

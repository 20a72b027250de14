package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// group has the slots that must change nodes together, and their volumes. These slots share volumes or a network
// namespace on one node, directly or through each other.
//
// A copy is the volume of one name on one node. The managers record which copy is the current one. If another takes
// its place, as in a restore, it becomes outdated, and the two have the same Branch.
type group struct {
	members []volumeTask
	volumes copies
}

// wholeGroupOf returns the group of a copy with all its slots.
func (f Finder) wholeGroupOf(first *model.VolumeCopy) group { return f.groupOf(first, "") }

// groupOf returns the group of a copy, without the slot exceptSlotID. The copy is the first of its volumes.
func (f Finder) groupOf(first *model.VolumeCopy, exceptSlotID string) group {
	g := group{volumes: copies{first}}
	seen := map[string]bool{exceptSlotID: true} // the excepted slot counts as seen, and so is skipped
	for i := 0; i < len(g.volumes); i++ {       // g.volumes grows: each member adds its other data on this node
		for _, vt := range withNamespacePeers(f.followersOf(g.volumes[i]), first.Node) {
			if seen[vt.slot.ID] {
				continue
			}
			seen[vt.slot.ID] = true
			g.members = append(g.members, vt)
			for _, s := range vt.sources() {
				if s.dataCopy != nil && s.dataCopy.Node == first.Node && !slices.Contains(g.volumes, s.dataCopy) {
					g.volumes = append(g.volumes, s.dataCopy)
				}
			}
		}
	}
	return g
}

// hasNamesakeOf reports whether the group has another copy with the name of one of a task's. A node has only one volume
// of each name, so a move of the group would keep the task's copy out.
func (g group) hasNamesakeOf(data copies) bool {
	return slices.ContainsFunc(g.volumes, func(c *model.VolumeCopy) bool {
		return slices.ContainsFunc(data, func(own *model.VolumeCopy) bool { return own.Name == c.Name && own != c })
	})
}

// followersOf returns the slots that go wherever a copy goes. These are the slots that use it, and those still on an
// outdated copy that it has replaced, as after a restore.
func (f Finder) followersOf(followed *model.VolumeCopy) (out []volumeTask) {
	for _, c := range f.state.Shared().Copies(followed.Name) {
		wasReplacedByIt := followed.Recorded() && c.Outdated && c.Branch == followed.Branch
		if c.ID != followed.ID && !wasReplacedByIt {
			continue
		}
		for sl := range f.state.Shared().SlotsOn(c) {
			vt := f.nextTaskOf(sl)
			takesAnyNodesCopy := !vt.hasTrackedVolume(c.Name) || vt.isScaledDownReplica(c.Name)
			if !vt.service.Removing && !takesAnyNodesCopy {
				out = append(out, vt)
			}
		}
	}
	return out
}

// otherGroupMembers returns the other slots that share the task's volumes.
func (vt volumeTask) otherGroupMembers() (out []volumeTask) {
	seen := map[string]bool{}
	for _, s := range vt.sources() {
		// s.head is the recorded copy that the task would share with others.
		if s.head == nil || s.optional { // there is none yet, or the task is a new replica that may get its own
			continue
		}
		for _, m := range vt.groupOf(s.head, vt.slot.ID).members {
			if !seen[m.slot.ID] {
				seen[m.slot.ID] = true
				out = append(out, m)
			}
		}
	}
	return out
}

// IsGroupLargerThan reports whether more than limit slots share a task's volumes. It examines no more slots than that.
func (f Finder) IsGroupLargerThan(t *model.Task, limit int) bool {
	vt := f.volumeTaskOf(t)
	var names []string
	for _, s := range vt.sources() {
		names = append(names, s.Name)
	}
	slots := map[string]bool{}
	for i := 0; i < len(names); i++ { // names grows by the other volumes of each slot
		for _, c := range filter(vt.state.Shared().Copies(names[i]), (*model.VolumeCopy).Recorded) {
			for sl := range vt.state.Shared().SlotsOn(c) {
				if !slots[sl.ID] {
					names = slices.Concat(names, sl.Writes, sl.Reads)
				}
				slots[sl.ID] = true
				if len(slots) > limit {
					return true
				}
			}
		}
	}
	return false
}

// suitableNodes returns the nodes that suit the task, the best first. The more of the slots in others a node also suits,
// the better it is. Among equals, nodes that accept containers come first.
func (vt volumeTask) suitableNodes(others []volumeTask) []model.NodeID {
	nodes := vt.nodesSuiting(vt.allNodes(), vt.Task)
	score := map[model.NodeID]int{}
	for _, m := range others {
		for _, id := range vt.nodesSuiting(nodes, m.Task) {
			score[id] += 2 // outweighs the 1 below
		}
	}
	for _, id := range nodes {
		if vt.takesContainers(id) {
			score[id]++
		}
	}
	slices.SortStableFunc(nodes, func(a, b model.NodeID) int { return score[b] - score[a] })
	return nodes
}

// takesContainers reports whether a node is ready and active, and has containerd.
func (f Finder) takesContainers(id model.NodeID) bool {
	n := f.state.Shared().Node(id)
	return f.isReady(id) && n.Spec.Availability == model.AvailabilityActive && n.Description.Containerd != ""
}

// cannotFollowTo reports whether a slot must stay away from a node, because a member of its group cannot run there.
// A writer matters more than a reader, so it is held back only by other writers. Any other slot is held back by readers,
// too. A job holds nobody back, because it only works on the data of other services.
func (g group) cannotFollowTo(node model.NodeID, moverIsWriter bool) bool {
	return slices.ContainsFunc(g.members, func(m volumeTask) bool {
		holdsMoverBack := !m.isJob && (m.isWriter() || !moverIsWriter)
		return holdsMoverBack && !m.allowsNode(node)
	})
}

// FailsOver reports whether a task may start without its data. It may not if it is pinned, which means that it
// waits for a lost node. Nor may it if a pinned slot of its group would lose data.
func (f Finder) FailsOver(t *model.Task) bool {
	vt := f.volumeTaskOf(t)
	if vt.Pinned() {
		return false
	}
	forbidsFailover := func(m volumeTask) bool {
		// The whole group moves with the task, so m would also leave behind the volumes that the task does not use.
		hasUnsharedVolumes := slices.ContainsFunc(m.uses, func(u model.VolumeUse) bool {
			return !vt.hasTrackedVolume(u.Name)
		})
		hasDataToLose := m.isWriter() || m.hasBindsOrPerNodeData() || hasUnsharedVolumes
		return m.Pinned() && hasDataToLose
	}
	return !slices.ContainsFunc(vt.otherGroupMembers(), forbidsFailover)
}

package volumeplacement

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// A copy is the volume of one name on one node. The managers record which copy is the current one. If another takes
// its place, as in a restore, it stays recorded as outdated. Copies that have replaced each other form a branch, and the
// current one is its head. Most volumes have only the main branch, but services that cannot share a node get one each.
//
// A service with several replicas has a copy on each of its nodes. Only that of its first replica is recorded.

// source says which copy of one volume a task must use. If dataCopy and candidates are empty, it may start on any node.
type source struct {
	model.VolumeUse
	// head stands for the task's branch. It is the current copy or, if that is gone, an outdated one. It is nil if the
	// task begins a branch.
	head *model.VolumeCopy
	// dataCopy is the copy that has the task's data, if there is exactly one.
	dataCopy *model.VolumeCopy
	// candidates are copies among which a person must choose.
	candidates copies
	// optional is set if the task may start without the data, and begin a branch elsewhere. That is only so for the
	// first of several replicas, if it has not used the volume yet: see mayBeginBranchBeside.
	optional bool
}

// sources returns a source for each tracked volume of the task: see isTracked.
func (vt volumeTask) sources() (out []source) {
	for _, u := range vt.uses {
		seen := slices.ContainsFunc(out, func(s source) bool { return s.Name == u.Name })
		if vt.isTracked(u) && !seen {
			u.Writes = vt.writes(u.Name)
			out = append(out, vt.sourceFor(u))
		}
	}
	return out
}

// sourceFor finds the copy of one volume that the task must use. In this order, that is:
//   - the unrecorded copy to which its slot has written;
//   - the head of the branch that its slot has used;
//   - the head of another branch with data;
//   - the unrecorded copy that was written last.
func (vt volumeTask) sourceFor(u model.VolumeUse) source {
	s := source{VolumeUse: u}
	lastUsed := vt.lastUsedCopy(u.Name)
	wroteWithoutRecord := lastUsed != nil && !lastUsed.Recorded() &&
		vt.slot.Used && slices.Contains(vt.slot.Writes, u.Name)
	// Nothing records the copies of replicas 2 and up. A slot that has written to such a copy keeps it.
	if wroteWithoutRecord {
		s.dataCopy = lastUsed
		return s
	}
	heads := vt.usedBranchHeads(u.Name, lastUsed)
	if isNewToVolume := heads == nil; isNewToVolume {
		heads = vt.joinableHeads(u)
		hasCopyOnEachNode := !u.Follows
		s.optional = hasCopyOnEachNode // narrowed below, if the volume has data
	}
	if heads != nil {
		s.head = heads[0]
	}
	// A slot may get a node before any of its tasks does, so wasPlaced checks that a task has really been there.
	usedRecordedCopy := lastUsed != nil && lastUsed.Recorded() && vt.wasPlaced()
	isTiedByRecord := usedRecordedCopy || slices.ContainsFunc(heads, vt.branchMayHaveData)
	switch {
	case !isTiedByRecord: // the file times of the copies decide
		s.candidates = vt.firstUseCandidates(u)
	case s.head.Outdated:
		// The current copy is gone. A person must accept an old one, even if there is only one.
		// s.head is not nil here: either heads has one with data, or the slot has used a branch, which always has a head.
		s.candidates = narrowByPreference(vt.state.Shared().Copies(u.Name), mayHaveData)
		// The first of several replicas waits, too, if it might get that copy and make it the current one.
		mightGetOldData := slices.ContainsFunc(s.candidates, func(c *model.VolumeCopy) bool {
			return c.Outdated && c.MayHaveData() && vt.allowsNodeOf(c)
		})
		s.optional = s.optional && (!mightGetOldData || wantsPerNodeVolumes(vt.service.Spec))
		return s
	default:
		s.candidates = heads
	}
	if len(s.candidates) == 1 {
		s.dataCopy = s.candidates[0]
		s.candidates = nil
		s.optional = s.optional && vt.mayBeginBranchBeside(s.dataCopy)
	}
	return s
}

// mayBeginBranchBeside reports whether a new slot of a multi-replica service may start without a copy's data. A
// follower is another service that mounts the volume, and runs wherever its data is.
func (vt volumeTask) mayBeginBranchBeside(data *model.VolumeCopy) bool {
	if vt.state.Shared().Node(data.Node) == nil {
		// A follower that waits for the removed node's data would join the new branch, and start empty.
		return !vt.hasFollower(data.Name)
	}
	if !vt.allowsNodeOf(data) { // the slot's constraints exclude that node, so it could not use the data anyway
		return true
	}
	// A new branch would hide the loss of the data, or needlessly separate the slot from a follower.
	return !data.Lost() && !vt.hasFollower(data.Name)
}

// lastUsedCopy returns the copy that the slot's last task had, or nil.
func (vt volumeTask) lastUsedCopy(name string) *model.VolumeCopy {
	if !slices.Contains(vt.slot.Writes, name) && !slices.Contains(vt.slot.Reads, name) {
		return nil
	}
	for _, c := range vt.state.Shared().Copies(name) {
		if c.Node == vt.slot.Node {
			return c
		}
	}
	return nil
}

// usedBranchHeads returns the head of the branch that the slot has used, or that an earlier slot of its name has begun.
// Like the functions below it returns a list, which is nil if there is no such branch.
func (vt volumeTask) usedBranchHeads(name string, lastUsed *model.VolumeCopy) copies {
	if lastUsed == nil || !lastUsed.Recorded() {
		return vt.begunBranchHeads(name)
	}
	if lastUsed.Current() {
		return copies{lastUsed}
	}
	return filter(vt.branchHeads(name), func(c *model.VolumeCopy) bool { return c.Branch == lastUsed.Branch })
}

// begunBranchHeads returns the heads of the last branch that a slot of the task's name has begun.
func (vt volumeTask) begunBranchHeads(name string) copies {
	heads := vt.branchHeads(name)
	newest := ""
	for _, c := range heads {
		if strings.HasPrefix(c.Branch, vt.SlotName()+"#") { // NewBranch names it SLOT#NUMBER, with a fixed width
			newest = max(newest, c.Branch)
		}
	}
	return filter(heads, func(c *model.VolumeCopy) bool { return newest != "" && c.Branch == newest })
}

// joinableHeads returns the heads of the best branches for a task that has not used the volume before.
func (vt volumeTask) joinableHeads(u model.VolumeUse) copies {
	// A branch that has lost its current copy is open to new tasks only if it is the main one.
	open := filter(vt.branchHeads(u.Name), func(c *model.VolumeCopy) bool {
		return (c.Current() || isInMainBranch(c)) && !vt.belongsToOtherService(c, u)
	})
	// Data matters most, and then a node on which the task may run. The other preferences only break ties.
	return narrowByPreference(open,
		vt.branchMayHaveData, vt.allowsNodeOf, isInMainBranch, vt.state.Shared().HasWriter, vt.isLastWriterOf)
}

// firstUseCandidates returns the candidates for a volume that has no recorded data.
func (vt volumeTask) firstUseCandidates(u model.VolumeUse) copies {
	if vt.isWrittenOnEachNode(u.Name) { // the file times say nothing, because each node has its own files
		return nil
	}
	all := filter(vt.state.Shared().Copies(u.Name), func(c *model.VolumeCopy) bool {
		return !vt.belongsToOtherService(c, u)
	})
	found := lastWritten(all) // several, if their times do not tell which was the last
	usable := filter(all, vt.allowsNodeOf)
	// The copy that was clearly written last wins, if the task may run on its node.
	if len(found) == 1 && slices.Contains(usable, found[0]) {
		return found
	}
	// Next comes the latest copy that this slot has written, among those on nodes where it may run.
	if writtenBySlot := lastWritten(filter(usable, vt.isLastWriterOf)); len(writtenBySlot) == 1 {
		return writtenBySlot
	}
	// The last tie-breaker is the copy that the slot's last task had. It does not apply to jobs.
	wasLastUsed := func(c *model.VolumeCopy) bool { return !vt.isJob && c == vt.lastUsedCopy(u.Name) }
	return narrowByPreference(found, vt.allowsNodeOf, wasLastUsed)
}

func (vt volumeTask) isLastWriterOf(c *model.VolumeCopy) bool { return c.Writer == vt.SlotName() }

// branchMayHaveData reports whether the branch of head has data, has had some, or is about to get some. Such a branch
// ties new tasks to the node of its head. Any other is empty, and may go to another node.
func (f Finder) branchMayHaveData(head *model.VolumeCopy) bool {
	// The data is gone or being moved, or the record is from a backup and the node has not confirmed it.
	if head.Outdated || head.Restored || head.Lost() || f.state.Moves(head) {
		return true
	}
	if slices.ContainsFunc(f.state.Shared().Branch(head.Name, head.Branch), mayHaveData) {
		return true
	}
	// The branch is in use, and a copy outside it has files. The branch must tie its slots even if it is still empty,
	// or else firstUseCandidates would send them to that other copy.
	if f.branchHasSlots(head) && lastWritten(f.state.Shared().Copies(head.Name)) != nil {
		return true
	}
	// A writer that has been placed is about to write, or has written files that its node has not reported yet.
	for sl := range f.state.Shared().SlotsOn(head) {
		vt := f.nextTaskOf(sl)
		if (vt.writes(head.Name) || slices.Contains(sl.Writes, head.Name)) && vt.wasPlaced() {
			return true
		}
	}
	return false
}

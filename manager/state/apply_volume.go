package state

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// The records of volumes have two sources. Nodes report what is on their disks. The managers add what they know from
// tasks, because a node may be cut off before it reports, or be too old to report at all.
//
// A record describes a copy: the volume of one name on one node. These terms apply to it:
//   - A decision of the managers makes one copy the current one, and the copies that it replaces outdated. Decisions
//     exist from model.DecisionLevel on, where State.Decides is true: see apply_decision.go.
//   - A generation is the number of a decision. A copy has that of the last decision for it in Generation, and that of
//     the last decision against it in Left. Nodes store both, so managers can learn them again after a restore.
//   - A branch is a set of copies that have replaced each other, with one current copy. The main branch is "".
//   - A task's use of a volume Follows if the task goes to the node with the data. It is Tracked if the task must
//     use the current copy.
//   - A copy is Missing if its directory does not exist. It is Lost if its data has vanished without a command, until a
//     user accepts that. Loss is a number that identifies this event, or 0.

// AwaitsVolumeList reports whether tasks that look for their data must wait for a node's list of volumes. A node that
// is down has such a deadline only after a restore.
func AwaitsVolumeList(n *model.Node) bool {
	return n.VolumesPending && (n.Status.State != model.NodeDown || !n.Status.Awaited.IsZero())
}

func (c ReportVolumes) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	// Ignore a report from an earlier start of the agent. Ignore a node with an Original, too: it may be a cloned machine,
	// and the records describe the original.
	if r != nil || n.Epoch != c.Epoch || n.Original != nil {
		return r
	}
	for _, report := range c.Reports {
		v, _ := x.s.Volume(report.Name, n.ID)
		if x.s.Decides() {
			x.mergeVolumeReport(v, report)
		} else {
			x.mergeOldVolumeReport(v, report) // by the rules from before decisions
		}
	}
	// The managers have waited for this list. A deadline that they have set for the node ends, unless it is that of an
	// announced stop.
	if c.Complete && n.VolumesPending {
		n.VolumesPending = false
		if n.Status.Stopping == model.StopsNothing {
			n.Status.Awaited = time.Time{}
		}
		put(x, n)
	}
	return nil
}

// lossSinceBackup is the Loss of a copy that was deleted or moved after the backup that the cluster was restored from.
// No node has numbered such a loss, so the managers use this constant.
const lossSinceBackup = 1

// mergeVolumeReport merges a node's report into the record of its copy.
func (x *tx) mergeVolumeReport(v model.VolumeCopy, report model.VolumeReport) {
	old := v
	// Take the facts about the files from the report, but keep the record's decisions. Only if the node knows a decision
	// that the managers have lost is the whole report taken.
	v.VolumeReport = report.WithDecisionsOf(old.VolumeReport)
	hasUnknownDecision := report.LastDecision() > old.LastDecision() || x.s.reportsChosenCopy(report, old)
	learnsDecision := hasUnknownDecision && x.s.isDecisionCredible(report)
	if learnsDecision {
		x.detachSlotOfNewBranch(report)
		v.VolumeReport = report
		v.Outdated = v.Left > v.Generation
	}
	// A record from a backup is marked as Restored. A report with any trace of the copy confirms it. After a report
	// without one, the copy counts as lost.
	confirmed := report.HasData || report.Loss != 0 || report.LastDecision() != 0
	v.Restored = old.Restored && !confirmed
	if v.Restored {
		v.Loss = lossSinceBackup
	}
	if v.Outdated { // an outdated copy has no move and no open loss, whatever the report has brought
		v = outdatedAt(v, v.Left)
	}
	x.putVolume(v)

	// Stop the tasks that may no longer use the copy. A copy of another branch has other data than its slots expect.
	changedBranch := old.Recorded() && v.Branch != old.Branch
	switch {
	case changedBranch:
		x.stopTasksOn(v)
		x.detachSlots(v)
	case v.Outdated && !old.Outdated:
		x.stopTasksOn(v)
	case v.Lost() && !old.Lost():
		x.stopStartsOnLostCopy(v)
	}
	if learnsDecision {
		x.outdateOtherCopies(v.Name, v.Branch)
	}
}

// reportsChosenCopy reports whether a record is outdated by mistake. That happens after a restore, if a volume was
// moved from node A to node B after the backup. A may report first that some decision has left its copy behind. The
// managers do not know the target, so they outdate all copies, also B's. B's report then shows that this decision chose
// its copy.
func (s *State) reportsChosenCopy(report model.VolumeReport, record model.VolumeCopy) bool {
	chosen := report.Generation == record.Left && report.Generation > record.Generation
	return chosen && s.Level() >= model.ImportLevel // older managers must get the same result
}

// isDecisionCredible reports whether the managers may really have made the decision that a node reports. A decision
// later than their last one is only credible after a restore, or if they have none for the volume.
func (s *State) isDecisionCredible(report model.VolumeReport) bool {
	last := s.LastDecision(report.Name)
	if last == 0 || s.recovery().Revision != 0 {
		last = math.MaxInt64
	}
	return report.LastDecision() <= last
}

// detachSlotOfNewBranch handles the report of an unknown branch, which a slot has begun after the backup. It detaches
// that slot from the copy that it has in the backup. Such a branch is named SLOT#NUMBER: see State.NewBranch.
func (x *tx) detachSlotOfNewBranch(report model.VolumeReport) {
	slot, _, isSlotBranch := strings.Cut(report.Branch, "#")
	if !isSlotBranch || len(x.s.Shared().Branch(report.Name, report.Branch)) > 0 {
		return
	}
	for _, c := range x.s.Shared().Copies(report.Name) {
		for _, sl := range slices.Collect(x.s.Shared().SlotsOn(c)) {
			if x.s.slotName(*sl) == slot && sl.Meta.Created < x.s.recovery().Revision {
				x.detachSlot(*sl, c.Name)
			}
		}
	}
}

// stopStartsOnLostCopy ends the tasks that wait on their node for a lost copy. Their successors wait without a node, so
// that they do not block `swarmnet volume import`.
func (x *tx) stopStartsOnLostCopy(v model.VolumeCopy) {
	for _, t := range x.s.TasksOnVolumes(v.Node, []string{v.Name}) {
		if t.Wanted() && isStartingWithData(t) {
			SetDesired{Task: t.ID, Desired: model.DesireShutdown, Reason: "volume missing"}.apply(x)
		}
	}
}

// putVolume stores the record of a copy, or removes it. A record stays if the copy exists, has a Loss, or belongs to a
// slot. Of a removed node, only the current copies with data or a loss are worth keeping.
func (x *tx) putVolume(v model.VolumeCopy) {
	keep := !v.Missing || v.Loss != 0
	if !x.s.nodes.has(string(v.Node)) {
		keep = v.Current() && (v.MayHaveData() || v.Lost())
	}
	switch old, ok := x.s.Volume(v.Name, v.Node); {
	case !keep && !x.s.Shared().HasSlot(&v):
		remove[model.VolumeCopy](x, v.ID)
	case !ok || old != v:
		put(x, v)
	}
}

// putSlot stores a slot whose node or volumes may have changed.
func (x *tx) putSlot(sl model.Slot) {
	old, _ := x.s.Slot(sl.Service, sl.Number)
	if sl.Node == "" {
		sl.Writes, sl.Reads = nil, nil
	}
	if !reflect.DeepEqual(old, sl) {
		put(x, sl)
		x.syncVolumeRecords(old)
		x.syncVolumeRecords(sl)
	}
}

// syncVolumeRecords adds or removes the records that exist only because a slot has their volumes. putVolume decides
// that for each.
func (x *tx) syncVolumeRecords(sl model.Slot) {
	for _, name := range slices.Concat(sl.Writes, sl.Reads) {
		v, _ := x.s.Volume(name, sl.Node)
		x.putVolume(v)
	}
}

// volumesOf returns the volumes of a slot's task on its node, and whether it is the task of a job.
func (s *State) volumesOf(t model.Task) (uses []model.VolumeUse, job bool) {
	if s.Level() < model.VolumeLevel || t.Slot == 0 || !t.Spec.HasData() {
		return nil, false
	}
	v, _ := s.Service(t.Service)
	n, _ := s.Node(t.Node)
	hasInvalidName := func(u model.VolumeUse) bool { return model.ValidateVolumeName(u.Name) != nil } // from a template
	return slices.DeleteFunc(v.Spec.VolumesOn(t, n), hasInvalidName), v.Spec.Mode.IsJob()
}

// assignVolumes records in a task's slot which volumes it reads and writes on the task's node. It returns the
// generations of the copies that the managers have chosen for the task, by volume name. The node learns them from the
// task.
func (x *tx) assignVolumes(t model.Task) (generations map[string]uint64) {
	if x.s.Level() < model.VolumeLevel || t.Slot == 0 {
		return nil
	}
	x.assumePredecessorsWrite(t)
	sl, _ := x.s.Slot(t.Service, t.Slot)
	uses, job := x.s.volumesOf(t)
	sl.Writes, sl.Reads = nil, nil
	for _, u := range uses {
		if u.Writes && !job { // a job only follows the data of other services, so it counts as a reader
			sl.Writes = append(sl.Writes, u.Name)
		} else {
			sl.Reads = append(sl.Reads, u.Name)
		}
	}
	// With decisions, the release of a slot, which lets it leave its data, ends as soon as its next task has a node.
	sl.Released = sl.Released && !x.s.Decides()
	x.putSlot(sl)
	generations = map[string]uint64{}
	for _, u := range uses {
		v, _ := x.s.Volume(u.Name, t.Node)
		switch {
		case x.s.Decides() && u.Tracked && v.Branch == mainBranch:
			// The task must use the current copy. The task carries no branch name, and the node assumes the main branch. So
			// copies of other branches are left out.
			generations[u.Name] = v.Generation
		case !x.s.Decides() && u.Writes && u.Follows:
			// Before decisions, a writer that goes where its data is makes its copy current by being assigned.
			abandonsOthers := sl.Released || !t.Spec.Pinned() // the slot may leave its data on another node behind
			generations[u.Name] = x.chooseCopy(u.Name, t.Node, abandonsOthers)
		}
	}
	if len(generations) == 0 {
		return nil
	}
	return generations
}

// assumePredecessorsWrite marks the volumes of a slot's earlier tasks as being written, if those tasks may have started
// without the managers' knowledge. The slot is about to list the volumes of newTask instead, and then no longer shows
// that the earlier ones are in use.
func (x *tx) assumePredecessorsWrite(newTask model.Task) {
	if x.s.Level() < model.ImportLevel { // older managers must get the same result
		return
	}
	for _, t := range slices.Collect(x.s.TasksBySlot(newTask.Service, newTask.Slot)) {
		if t.ID != newTask.ID && isStartingWithData(t) {
			x.assumeWriting(t, mayHaveWritten)
		}
	}
}

// These are the arguments of assumeWriting.
const (
	mayHaveWritten = true
	hasNotWritten  = false
)

// assumeWriting records whether a task may have changed its volumes, until its node reports on them.
func (x *tx) assumeWriting(t model.Task, writing bool) {
	uses, _ := x.s.volumesOf(t)
	// The volume of a task from a backup may have been deleted since. A task without an id is not a stored one, but the
	// result of Service.NextTask.
	fromBackup := t.ID != "" && t.Meta.Created < x.s.recovery().Revision
	for _, u := range uses {
		v, known := x.s.Volume(u.Name, t.Node)
		gone := v.Lost() || (fromBackup && v.Missing)
		if u.Writes && known && !gone {
			v.Writing = writing
			v.Missing = v.Missing && !writing // a task creates its volume
			x.putVolume(v)
		}
	}
}

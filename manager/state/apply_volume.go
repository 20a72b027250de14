package state

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
)

// The records of volumes have two sources. Nodes report what is on their disks. The managers add what they know from
// tasks, because a node may be cut off before it reports, or be too old to report at all.

func (c ReportVolumes) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r != nil || n.Epoch != c.Epoch || n.Original != nil { // the records stay those of the original
		return r
	}
	for _, report := range c.Reports {
		v, _ := x.s.Volume(report.Name, n.ID)
		if x.s.Decides() {
			x.takeReport(v, report)
		} else {
			x.takeOldReport(v, report)
		}
	}
	if c.Complete && n.VolumesPending {
		n.VolumesPending = false
		if n.Status.Stopping == swarmnet.StopsNothing {
			n.Status.Awaited = time.Time{}
		}
		put(x, n)
	}
	return nil
}

// lossSinceBackup is the Loss of a copy that was deleted or moved after the backup that the cluster was restored from.
const lossSinceBackup = 1

// takeReport merges a node's report into the record of its copy.
func (x *tx) takeReport(v swarmnet.VolumeCopy, report swarmnet.VolumeReport) {
	was := v
	v.VolumeReport = report.WithDecisionsOf(was.VolumeReport)
	reportIsNews := report.LastDecision() > was.LastDecision() || x.s.namesChosenCopy(report, was)
	learned := reportIsNews && x.s.mayLackDecision(report)
	if learned {
		x.learnBranch(report)
		v.VolumeReport = report
		v.Outdated = v.Left > v.Generation
	}
	confirmed := report.HasData || report.Loss != 0 || report.LastDecision() != 0
	v.Restored = was.Restored && !confirmed
	if v.Restored {
		v.Loss = lossSinceBackup
	}
	if v.Outdated {
		v = leftAt(v, v.Left)
	}
	x.putVolume(v)
	switch {
	case was.Recorded() && v.Branch != was.Branch:
		x.stopTasksOn(v)
		x.detachSlots(v)
	case v.Outdated && !was.Outdated:
		x.stopTasksOn(v)
	case v.Lost() && !was.Lost():
		x.holdBackTasksOn(v)
	}
	if learned {
		x.settle(v.Name, v.Branch)
	}
}

// namesChosenCopy reports whether a copy was chosen by the decision that has outdated its record. After a restore,
// the node that a volume has left may report first. The managers then know of the decision, but not of its target.
func (s *State) namesChosenCopy(report swarmnet.VolumeReport, record swarmnet.VolumeCopy) bool {
	chosen := report.Generation == record.Left && report.Generation > record.Generation
	return chosen && s.Level() >= swarmnet.ImportLevel // older managers must get the same result
}

// mayLackDecision reports whether the managers may have made the decision that a node reports. Only a restore lets them
// lose their latest one.
func (s *State) mayLackDecision(report swarmnet.VolumeReport) bool {
	last := s.LastDecision(report.Name)
	if last == 0 || s.recovery().Revision != 0 {
		last = math.MaxInt64
	}
	return report.LastDecision() <= last
}

// learnBranch frees a slot from its copy, if a node reports a branch that the slot has begun after the backup.
func (x *tx) learnBranch(report swarmnet.VolumeReport) {
	slot, _, separate := strings.Cut(report.Branch, "#")
	if !separate || len(x.s.Shared().Branch(report.Name, report.Branch)) > 0 {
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

// holdBackTasksOn ends the tasks that wait on their node for a lost copy. Their successors wait in the managers, where
// they are not in the way of an import.
func (x *tx) holdBackTasksOn(v swarmnet.VolumeCopy) {
	for _, t := range x.s.TasksOnVolumes(v.Node, []string{v.Name}) {
		if t.Wanted() && aboutToStart(t) {
			SetDesired{Task: t.ID, Desired: swarmnet.DesireShutdown, Reason: "volume missing"}.apply(x)
		}
	}
}

// putVolume stores a record, or removes one that is of no further use. Of a removed node, only the current data of
// services is remembered.
func (x *tx) putVolume(v swarmnet.VolumeCopy) {
	keep := !v.Missing || v.Loss != 0
	if !x.s.nodes.has(string(v.Node)) {
		keep = v.Current() && (v.MayHaveData() || v.Lost())
	}
	switch was, ok := x.s.Volume(v.Name, v.Node); {
	case !keep && !x.s.Shared().HasSlot(&v):
		remove[swarmnet.VolumeCopy](x, v.ID)
	case !ok || was != v:
		put(x, v)
	}
}

// putSlot stores a slot whose node or volumes may have changed.
func (x *tx) putSlot(sl swarmnet.Slot) {
	was, _ := x.s.Slot(sl.Service, sl.Number)
	if sl.Node == "" {
		sl.Writes, sl.Reads = nil, nil
	}
	if !reflect.DeepEqual(was, sl) {
		put(x, sl)
		x.recordVolumes(was)
		x.recordVolumes(sl)
	}
}

// recordVolumes adds or removes the records that exist only because a slot has their volumes.
func (x *tx) recordVolumes(sl swarmnet.Slot) {
	for _, name := range slices.Concat(sl.Writes, sl.Reads) {
		v, _ := x.s.Volume(name, sl.Node)
		x.putVolume(v)
	}
}

// volumesOf returns the volumes of a slot's task on its node, and whether it is the task of a job.
func (s *State) volumesOf(t swarmnet.Task) (uses []swarmnet.VolumeUse, job bool) {
	if s.Level() < swarmnet.VolumeLevel || t.Slot == 0 || !t.Spec.HasData() {
		return nil, false
	}
	v, _ := s.Service(t.Service)
	n, _ := s.Node(t.Node)
	invalid := func(u swarmnet.VolumeUse) bool { return swarmnet.ValidateVolumeName(u.Name) != nil } // of a template
	return slices.DeleteFunc(v.Spec.VolumesOn(t, n), invalid), v.Spec.Mode.IsJob()
}

// takeVolumes lets a task's slot have the volumes on the task's node. It returns the generations that the task brings
// to its node.
func (x *tx) takeVolumes(t swarmnet.Task) (generations map[string]uint64) {
	if x.s.Level() < swarmnet.VolumeLevel || t.Slot == 0 {
		return nil
	}
	x.assumePredecessorsWrite(t)
	sl, _ := x.s.Slot(t.Service, t.Slot)
	uses, job := x.s.volumesOf(t)
	sl.Writes, sl.Reads = nil, nil
	for _, u := range uses {
		if u.Writes && !job {
			sl.Writes = append(sl.Writes, u.Name)
		} else {
			sl.Reads = append(sl.Reads, u.Name)
		}
	}
	sl.Released = sl.Released && !x.s.Decides()
	x.putSlot(sl)
	generations = map[string]uint64{}
	for _, u := range uses {
		v, _ := x.s.Volume(u.Name, t.Node)
		switch {
		case x.s.Decides() && u.Tracked && v.Branch == "": // a generation alone stands for the main branch
			generations[u.Name] = v.Generation
		case !x.s.Decides() && u.Writes && u.Follows:
			generations[u.Name] = x.choose(u.Name, t.Node, sl.Released || !t.Spec.Pinned())
		}
	}
	if len(generations) == 0 {
		return nil
	}
	return generations
}

// assumePredecessorsWrite covers the tasks of a slot that may have started without the managers' knowledge. The slot
// ties their volumes to their node only until the next task takes its own volumes.
func (x *tx) assumePredecessorsWrite(next swarmnet.Task) {
	if x.s.Level() < swarmnet.ImportLevel { // older managers must get the same result
		return
	}
	for _, t := range slices.Collect(x.s.TasksBySlot(next.Service, next.Slot)) {
		if t.ID != next.ID && aboutToStart(t) {
			x.assumeWriting(t, true)
		}
	}
}

// assumeWriting records whether a task may have changed its volumes, until its node reports on them.
func (x *tx) assumeWriting(t swarmnet.Task, writing bool) {
	uses, _ := x.s.volumesOf(t)
	restored := t.ID != "" && t.Meta.Created < x.s.recovery().Revision // its volume may have been deleted since
	for _, u := range uses {
		v, known := x.s.Volume(u.Name, t.Node)
		gone := v.Lost() || (restored && v.Missing)
		if u.Writes && known && !gone {
			v.Writing, v.Missing = writing, v.Missing && !writing
			x.putVolume(v)
		}
	}
}

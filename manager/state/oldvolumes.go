package state

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A copy is the volume of one name on one node. The current copy is the one that services use, and those that it has
// replaced are outdated. Each choice of a current copy has a number, its generation, and the highest wins.
//
// At feature level 5 (model.VolumeLevel), a copy is chosen when a task that writes to it is assigned to its node.
// This file keeps those rules, for log entries of that level and for clusters in an upgrade.
//
// From level 6 (model.DecisionLevel) on, a choice is an explicit decision. Slots may then keep separate data under
// one volume name. Each such line of copies is a branch with its own current copy, and the main branch is "": see
// apply_decision.go. The record functions here convert the state when the level rises.

// mergeOldVolumeReport merges a node's report into the record of its copy, at level 5.
func (x *tx) mergeOldVolumeReport(v model.VolumeCopy, report model.VolumeReport) {
	knownGeneration := v.Generation
	v.VolumeReport = report
	v.Generation = max(knownGeneration, report.Generation)
	if v.Generation > knownGeneration {
		x.learnChoice(&v)
	}
	x.putVolume(v)
}

// learnChoice handles a reported generation that the state lacks, as it does after a restore. It outdates the copies
// with a lower generation, and v itself if another has a higher one.
func (x *tx) learnChoice(v *model.VolumeCopy) {
	v.Outdated = false
	for _, o := range x.s.Shared().Copies(v.Name) {
		switch {
		case o.Node == v.Node || o.Generation == 0: // v itself, or a copy that was never chosen
		case o.Generation > v.Generation:
			v.Outdated = true
		case o.Generation < v.Generation:
			x.outdateCopy(*o)
		}
	}
}

func (x *tx) outdateCopy(v model.VolumeCopy) {
	v.Outdated, v.MovesTo, v.Move = true, "", 0 // this also ends a move of it
	x.putVolume(v)
}

// chooseCopy makes a copy the current one, and returns its generation. Its rivals are the other copies that have data
// and that no slot writes to.
//
// abandonsOthers is set if the slot was released or may fail over, and then all rivals become outdated. Otherwise a
// rival only does if it was never chosen, and its files were clearly written earlier (Supersedes).
func (x *tx) chooseCopy(name string, node model.NodeID, abandonsOthers bool) uint64 {
	v, _ := x.s.Volume(name, node)
	changed := v.Generation == 0 || v.Outdated
	next := uint64(max(x.m.At.UnixMilli(), 1)) // a counter would repeat itself after a restore
	for _, o := range x.s.Shared().Copies(name) {
		next = max(next, o.Generation+1)
		idleRival := o.Node != node && !o.Outdated && o.MayHaveData() && !x.s.Shared().HasWriter(o)
		superseded := o.Generation == 0 && v.Supersedes(o.VolumeReport)
		if idleRival && (abandonsOthers || superseded) {
			x.outdateCopy(*o)
			changed = true
		}
	}
	if changed {
		v.Generation, v.Outdated = next, false
		x.putVolume(v)
	}
	return v.Generation
}

// recordSlotVolumes records the volumes of the slots from before model.VolumeLevel.
func (x *tx) recordSlotVolumes() {
	for _, sl := range slices.Collect(pointers(&x.s.slots)) {
		v, _ := x.s.Service(sl.Service)
		if t := v.NextTask(sl.Number); sl.Node != "" && !v.Spec.Mode.IsJob() { // a job may have run on any copy
			t.Node = sl.Node
			x.assignVolumes(t)
			x.assumeWriting(t, sl.Used) // Used: a task of the slot may have written there
		}
	}
}

// recordDecisions converts the records from before model.DecisionLevel. It stops no task.
func (x *tx) recordDecisions() {
	for _, sl := range slices.Collect(pointers(&x.s.slots)) {
		if sl.Released && sl.Node != "" { // a user has let it leave its data, and it has a new node already
			placed := *sl
			placed.Released = false
			put(x, placed)
		}
	}
	var names []string
	for c := range x.s.Shared().Volumes() {
		names = append(names, c.Name)
	}
	for _, name := range slices.Compact(names) {
		x.recordBranches(name)
	}
}

// oldClaim is the reason to keep a copy current at the upgrade. A higher value is a stronger reason.
type oldClaim int

const (
	noClaim oldClaim = iota
	readBySlot
	chosenEarlier
	writtenBySlot
)

// oldCopy is a copy with its strongest claim, and the slot that makes it.
type oldCopy struct {
	model.VolumeCopy
	claim oldClaim
	slot  string
}

func (s *State) oldCopy(c *model.VolumeCopy) oldCopy {
	out := oldCopy{VolumeCopy: *c, slot: c.Writer}
	if c.Current() {
		out.claim = chosenEarlier
	}
	for sl := range s.Shared().SlotsOn(c) {
		v, _ := s.Service(sl.Service)
		switch {
		case v.Spec.Mode.IsJob() || !s.needsCurrentCopy(v.NextTask(sl.Number), c.Name):
			// Such a slot makes no claim.
		case slices.Contains(sl.Writes, c.Name) && (!c.Outdated || v.Spec.SpreadsVolumes()):
			// A service that keeps a volume on each of its nodes claims even an outdated copy.
			return oldCopy{*c, writtenBySlot, s.slotName(*sl)}
		case !c.Outdated:
			out.claim = max(out.claim, readBySlot)
		}
	}
	return out
}

// recordBranches makes the copy with the strongest claim the main branch. Each other writer keeps a branch of its own.
func (x *tx) recordBranches(name string) {
	var all []oldCopy
	for _, c := range x.s.Shared().Copies(name) {
		all = append(all, x.s.oldCopy(c))
	}
	slices.SortStableFunc(all, func(a, b oldCopy) int {
		return cmp.Or(cmp.Compare(b.claim, a.claim), cmp.Compare(b.Generation, a.Generation))
	})
	// This conversion only restates old choices, so it takes the lowest possible generation, and not the time as
	// chooseCopy does. After the restore of an old backup, the real decisions that nodes know then still win.
	generation := x.s.LastDecision(name) + 1
	hasCurrent := all[0].claim != noClaim
	writersWithBranch := []string{"", all[0].slot} // "" is an unknown writer, which gets none
	for i, c := range all {
		v := c.VolumeCopy
		switch {
		// The strongest copy keeps its empty Branch, which is the main one.
		case i == 0 && hasCurrent:
			v.Generation = generation
			v.Outdated = false
		case c.claim >= chosenEarlier && !slices.Contains(writersWithBranch, c.slot):
			writersWithBranch = append(writersWithBranch, c.slot)
			v.Generation = generation
			v.Outdated = false
			v.Branch = x.s.NewBranch(name, c.slot)
		case v.Generation == 0 && hasCurrent:
			// This copy was never chosen. If it is outdated, that is only because its files are older, so it gets no decision.
			v.Outdated = false
		case v.Recorded(): // it was chosen or outdated before
			v.Left = generation // the decision that has left it behind
			v.Outdated = true
		}
		x.putVolume(v)
	}
}

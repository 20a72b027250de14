package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A copy is the volume of one name on one node. A decision makes a copy the current one, which its services use.
// Package volumeplacement makes the decisions, and this file records them.
//
// The copies that have replaced each other form a branch, which has one current copy. Most volumes have only the main
// branch. Another one arises if a slot keeps separate data under the same name (see State.NewBranch).
//
// Each decision has a number, its generation, which rises. In each branch the highest one wins, whether the managers
// have just made that decision or a node has reported it.
//
// A copy is Missing if its directory does not exist. It is Lost if its data has vanished without a command, and Gone if
// it is Lost or its node was removed. HasData is what the node has reported; MayHaveData also counts a running writer.
//
// putVolume and putSlot differ from put in that they also delete the records of copies that are no longer needed.
//
// A slot is tied to the node that has its volumes. A release ends that tie, and the slot is Released until its next
// task has a node: see apply_slot.go.

// mainBranch is the name of the first branch of a volume.
const mainBranch = ""

// VolumeChoice is one volume of DecideVolumes.
type VolumeChoice struct {
	Name, Branch string
	After        uint64 // State.LastDecision, when the choice was made
	// Outdates are the nodes whose copies have had no decision, and become outdated ones of the branch.
	Outdates []model.NodeID
}

func (c DecideVolumes) check(x *tx) *Rejection {
	for _, v := range c.Volumes {
		if err := model.ValidateVolumeName(v.Name); err != nil {
			return invalid(err)
		}
		// A generation follows the clock, so a decision of the same plan has a higher one than in the draft.
		isUnseen := func(o *model.VolumeCopy) bool { return o.LastDecision() > v.After && !x.isPlansOwnWrite(o.Meta) }
		if slices.ContainsFunc(x.s.Shared().Copies(v.Name), isUnseen) {
			return reject(FailedPrecondition, "volume %s has changed meanwhile: try again", v.Name)
		}
	}
	_, r := x.node(c.Node)
	if r == nil && c.Reserve != "" {
		_, r = x.liveService(c.Reserve)
	}
	return r
}

func (c DecideVolumes) apply(x *tx) *Rejection {
	if r := c.check(x); r != nil {
		return r
	}
	var names []string
	for _, v := range c.Volumes {
		names = append(names, v.Name)
		x.makeCurrent(v.Name, c.Node, v.Branch, x.nextGeneration(v.Name))
		current, _ := x.s.Volume(v.Name, c.Node)
		for _, node := range v.Outdates {
			if left, known := x.s.Volume(v.Name, node); known && !left.Recorded() {
				left.Branch = current.Branch
				x.putVolume(outdatedAt(left, current.Generation))
			}
		}
	}
	// Move the slots that share the volumes along with them.
	for _, id := range c.Carried {
		if sl, ok := value(&x.s.slots, id); ok {
			sl.Carried = true // it has moved with another slot, not by a release of its own
			x.moveSlot(sl, c.Node, names)
		}
	}
	// Reserve is a new service without a task. Its first slot, number 1, gets the volumes now.
	if sl, placed := x.s.Slot(c.Reserve, 1); c.Reserve != "" && !placed {
		x.placeSlot(sl, c.Node)
	}
	return nil
}

// nextGeneration returns the generation for a new decision about a volume. It follows the clock, because a counter
// would repeat itself after a restore.
func (x *tx) nextGeneration(name string) uint64 {
	return max(uint64(max(x.m.At.UnixMilli(), 0)), x.s.LastDecision(name)+1)
}

// makeCurrent makes a node's copy the current one of a branch. If it is already the current copy of another branch, the
// two branches are merged under the lower name.
func (x *tx) makeCurrent(name string, node model.NodeID, branch string, generation uint64) {
	v, _ := x.s.Volume(name, node)
	if v.Current() && v.Branch != branch {
		dissolved := max(branch, v.Branch)
		branch = min(branch, v.Branch)
		for _, c := range x.s.Shared().Branch(name, dissolved) {
			o := *c
			o.Branch = branch
			put(x, o)
		}
	}
	if v.Outdated && v.Branch != branch {
		x.detachSlots(v)
	}
	v.Generation = generation
	v.Branch = branch
	v.Outdated = false
	put(x, v) // even if it is missing, because its task is about to create it
	x.outdateOtherCopies(name, branch)
}

// outdateOtherCopies outdates the copies of a branch that its last decision has not chosen, and stops their tasks.
func (x *tx) outdateOtherCopies(name, branch string) {
	all := x.s.Shared().Branch(name, branch)
	last := lastDecision(all)
	for _, c := range all {
		if c.Generation == last {
			continue
		}
		x.putVolume(outdatedAt(*c, last))
		x.stopTasksOn(*c)
	}
}

// outdatedAt returns the record of a copy after the decision with a generation has chosen another copy.
func outdatedAt(v model.VolumeCopy, generation uint64) model.VolumeCopy {
	v.Left = generation // the decision that has left this copy behind
	v.Outdated = true
	// End an unfinished move: MovesTo is its destination, and Move its number.
	v.MovesTo = ""
	v.Move = 0
	return withoutLoss(v)
}

// withoutLoss returns the record of a copy with its data loss accepted, so that no task waits for the data any more.
// Loss is the number of a loss, and Forgotten that of the last accepted one. A copy is Lost while Loss is neither 0 nor
// Forgotten. A node clears its own Loss when it sees that number in Forgotten.
func withoutLoss(v model.VolumeCopy) model.VolumeCopy {
	if v.Restored { // the managers have only assumed this loss, after a restore, so they simply drop it
		v.Loss = 0
	}
	v.Restored = false
	v.Forgotten = v.Loss
	return v
}

// stopTasksOn ends the tasks on a copy that is no longer current, so that their slots follow the decision.
func (x *tx) stopTasksOn(v model.VolumeCopy) {
	n, _ := x.s.Node(v.Node)
	for _, t := range x.s.TasksOnVolumes(v.Node, []string{v.Name}) {
		isSuccessor := func(o model.Task) bool { return o.Wanted() && o.Meta.Created > t.Meta.Created }
		// If a successor exists, the orchestrator ends the task, in the order of the service's updates. A Pinned slot waits
		// for its node, so it never fails over.
		failsOver := !t.Pinned() && x.s.slotHasOtherTask(t, isSuccessor)
		switch {
		case !x.s.needsCurrentCopy(t, v.Name) || failsOver: // leave it running
		case n.Status.State != model.NodeReady && t.OnNodeLoss() != model.NodeLossFence:
			// The node cannot confirm a stop, so give the task up. A fenced task is not given up here, because its
			// successor must wait until it has stopped by itself.
			x.orphanTask(t, "volume "+v.Name+" is now on another node")
		case t.Desired == model.DesireReady: // it has not started, so it has no connections to drain
			SetDesired{Task: t.ID, Desired: model.DesireShutdown, Reason: "volume is on another node"}.apply(x)
		case t.Wanted():
			SetDesired{Task: t.ID, Desired: model.DesireDraining, Reason: "volume is on another node"}.apply(x)
		}
	}
}

// needsCurrentCopy reports whether a task must use the current copy of a volume (VolumeUse.Tracked). Other tasks use
// whichever copy their node has.
func (s *State) needsCurrentCopy(t model.Task, name string) bool {
	uses, _ := s.volumesOf(t)
	return slices.ContainsFunc(uses, func(u model.VolumeUse) bool { return u.Tracked && u.Name == name })
}

// checkCopiesCurrent rejects an assignment that was planned before the last decision about its volumes. Below
// model.DecisionLevel, where Decides is false, it accepts all.
func (s *State) checkCopiesCurrent(t model.Task) *Rejection {
	uses, _ := s.volumesOf(t)
	for _, u := range uses {
		if v, _ := s.Volume(u.Name, t.Node); s.Decides() && u.Tracked && !v.Current() {
			return reject(FailedPrecondition, "task %s would not get the current copy of volume %s", t.Name(), u.Name)
		}
	}
	return nil
}

// moveSlot puts a slot on a node. Of the slot's volumes, it keeps only those in names.
func (x *tx) moveSlot(sl model.Slot, node model.NodeID, names []string) {
	onlyNamed := func(all []string) (out []string) {
		for _, name := range all {
			if slices.Contains(names, name) {
				out = append(out, name)
			}
		}
		return out
	}
	sl.Node = node
	sl.Writes = onlyNamed(sl.Writes)
	sl.Reads = onlyNamed(sl.Reads)
	sl.Released = false
	x.putSlot(sl)
}

// detachSlots removes a copy from its slots, because it passes to another branch. They then look for their data like
// new slots.
func (x *tx) detachSlots(v model.VolumeCopy) {
	for _, sl := range x.s.SlotsOnVolumes(v.Node, []string{v.Name}) {
		x.detachSlot(sl, v.Name)
	}
}

func (x *tx) detachSlot(sl model.Slot, name string) {
	others := slices.DeleteFunc(slices.Concat(sl.Writes, sl.Reads), func(o string) bool { return o == name })
	x.moveSlot(sl, sl.Node, others)
}

// placeSlot puts a slot on a node, with the volumes of its next task.
func (x *tx) placeSlot(sl model.Slot, node model.NodeID) {
	sl.Node = node
	x.putSlot(sl)
	v, _ := x.s.Service(sl.Service)
	next := v.NextTask(sl.Number)
	next.Node = node
	x.assignVolumes(next)
}

// startsEmpty reports whether a slot has left data behind on another node, and has only empty volumes that no other
// slot uses. Such a slot loses nothing if it moves on to yet another node.
func (s *State) startsEmpty(sl model.Slot) (leftDataBehind bool) {
	for _, name := range slices.Concat(sl.Writes, sl.Reads) {
		v, _ := s.Volume(name, sl.Node)
		if v.MayHaveData() || v.Lost() || len(slices.Collect(s.Shared().SlotsOn(&v))) > 1 {
			return false
		}
		leftDataBehind = leftDataBehind || (v.Current() && len(s.Shared().Branch(name, v.Branch)) > 1)
	}
	return leftDataBehind
}

// ForgetVolume accepts that the data of a copy is gone, so that the tasks which wait for it can start empty.
func (c ForgetVolume) apply(x *tx) *Rejection {
	v, known := x.s.Volume(c.Name, c.Node)
	if !known || !x.s.Gone(&v) {
		return reject(FailedPrecondition, "volume %s is no longer missing", c.Name)
	}
	v = withoutLoss(v)
	v.HasData = false
	v.Writing = false
	if v.Current() { // if the data turns up on another node, it must not replace later writes
		v.Generation = x.nextGeneration(c.Name)
	}
	// The slots of a removed node cannot start there, so release them.
	if !x.s.nodes.has(string(c.Node)) {
		v.Missing = true
		for _, waiting := range slices.Collect(x.s.Shared().SlotsOn(&v)) {
			sl := *waiting
			sl.Released = true
			put(x, sl)
		}
	}
	x.putVolume(v)
	return nil
}

// markVolumesRestored marks the current copies as Restored, because they may have been moved or deleted since the
// backup. It also cancels the pending releases of slots, because those may have had their effect already.
func (x *tx) markVolumesRestored() {
	if !x.s.Decides() {
		return
	}
	for _, c := range slices.Collect(x.s.Shared().Volumes()) {
		if v := *c; v.Current() {
			v.Restored = true
			put(x, v)
		}
	}
	for _, pending := range slices.Collect(pointers(&x.s.slots)) {
		if sl := *pending; sl.Released {
			sl.Released = false
			put(x, sl)
		}
	}
}

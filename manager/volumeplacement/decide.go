package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A copy is the volume of one name on one node. A decision is a command that records a copy as the current one. The
// copies that have replaced each other form a branch, and users that cannot share a node get a branch each. Its head is
// the current copy or, if that is gone, an outdated one. The slots that use a branch are in one group, and follow its
// head.

// Decide returns the decision that a task needs to start on a node. It has no Volumes if the node's copies are current
// already. If the task's data is on another node, the task takes its group along, and all leave their data behind.
func (f Finder) Decide(t *model.Task, node model.NodeID) state.DecideVolumes {
	d := decisionBuilder{f.volumeTaskOf(t), state.DecideVolumes{Node: node}}
	for _, s := range d.task.sources() {
		d.addSource(s)
		d.outdateCopiesLeft(s)
	}
	return d.DecideVolumes
}

// decisionBuilder collects the command that Decide returns.
type decisionBuilder struct {
	task volumeTask
	state.DecideVolumes
}

// addSource adds what the task needs in order to use one volume on the node. s says which copy the task would need.
func (d *decisionBuilder) addSource(s source) {
	switch {
	case s.head == nil, s.optional && d.task.branchMayHaveData(s.head):
		// There is no branch to join. Or the task is a new replica, for which the data is optional: it gets its own
		// volume, and leaves the data to the slots that use it.
		d.beginBranch(s.Name)
	case s.head.Current() && s.head.Node == d.Node: // the node's copy is current already
	default:
		d.takeGroupAlong(s)
	}
}

// outdateCopiesLeft outdates the copies without a decision in which the task leaves its data. Otherwise the next service
// would start on one of them once the current copy is deleted. A copy that another slot uses stays as it is, and so does
// an import, which awaits its activation.
func (d *decisionBuilder) outdateCopiesLeft(s source) {
	i := slices.IndexFunc(d.Volumes, func(v state.VolumeChoice) bool { return v.Name == s.Name })
	if i < 0 || s.optional || d.task.spreadingService(s.Name) != nil || d.task.state.Level() < model.DataLevel {
		return
	}
	for _, c := range d.task.state.Shared().Copies(s.Name) {
		isLeft := c.Node != d.Node && (c == s.dataCopy || slices.Contains(s.candidates, c))
		isOtherSlot := func(sl *model.Slot) bool { return sl.ID != d.task.slot.ID }
		hasOtherSlot := slices.ContainsFunc(slices.Collect(d.task.state.Shared().SlotsOn(c)), isOtherSlot)
		if isLeft && !c.Recorded() && !c.Imported && !hasOtherSlot {
			d.Volumes[i].Outdates = append(d.Volumes[i].Outdates, c.Node)
		}
	}
}

// beginBranch records the first use of the node's copy. If that is current already, the task joins its branch.
func (d *decisionBuilder) beginBranch(name string) {
	switch there, _ := d.task.state.Volume(name, d.Node); {
	case there.Current(): // nothing needs to be recorded
	case len(d.task.state.Shared().Branch(name, mainBranch)) == 0: // the main branch is still free
		d.addChoice(name, mainBranch)
	default:
		d.addChoice(name, d.task.state.NewBranch(name, d.task.SlotName()))
	}
}

// takeGroupAlong makes the node's copy the head of the volume's branch, and brings the group to the node. The cases of
// the switch that return are the exceptions, in which no other slot moves.
func (d *decisionBuilder) takeGroupAlong(s source) {
	g := d.task.groupOf(s.head, d.task.slot.ID)
	isEmpty := !d.task.branchMayHaveData(s.head)
	// An empty branch has no data to lose. So a writer, or a slot that is new to the branch, may take it to any node, even
	// if some members of the group cannot follow.
	isFirstUse := isEmpty && (s.Writes || d.task.lastUsedCopy(s.Name) == nil)
	moverIsWriter := s.Writes && !d.task.isJob // a job only works on the data of other services
	// A member with its own volume of a name that the task also uses cannot follow an empty volume by itself, and no move
	// can bring it. It would wait, and its release would take the volume back, without end.
	strandsMember := !isFirstUse && s.dataCopy != nil && g.hasNamesakeOf(d.task.dataCopies())
	switch there, _ := d.task.state.Volume(s.Name, d.Node); {
	case isEmpty && !s.Writes && there.Current(): // a reader takes the node's current copy instead of an empty one
		return
	case s.head.Outdated:
		// The current copy is gone, so the others have nothing to stay with. They all go along, whatever their constraints.
	case !isFirstUse && g.cannotFollowTo(d.Node, moverIsWriter): // the group cannot run there, so the task leaves it
		d.beginBranch(s.Name)
		return
	case isEmpty && !strandsMember: // no data is left behind, and the next task of each reader goes to the new head
		d.addChoice(s.Name, s.head.Branch)
		return
	}
	// The group moves: each of its copies that has had a decision gets a new one, and Carried lists the slots that go
	// along.
	for _, c := range filter(g.volumes, (*model.VolumeCopy).Recorded) {
		d.addChoice(c.Name, c.Branch)
	}
	for _, m := range g.members {
		d.Carried = append(d.Carried, m.slot.ID)
	}
	slices.Sort(d.Carried)
	d.Carried = slices.Compact(d.Carried)
}

// addChoice makes the node's copy of a volume the current one of a branch. The first choice for a name wins. The field
// After lets the state reject the choice if another decision comes first.
func (d *decisionBuilder) addChoice(name, branch string) {
	if !slices.ContainsFunc(d.Volumes, func(v state.VolumeChoice) bool { return v.Name == name }) {
		d.Volumes = append(d.Volumes, state.VolumeChoice{Name: name, Branch: branch, After: d.task.state.LastDecision(name)})
	}
}

package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// A hold is a mount that keeps a slot on its node, even if that is drained or down. A named volume always is one. An
// anonymous volume is one while its files differ from its image's, and a bind mount while no other node has its files.
// Scratch space never is.

// MayHaveLocalData reports whether a task has a mount that can become a hold.
func MayHaveLocalData(t model.TaskSpec) bool { return slices.ContainsFunc(t.Mounts, mayHold) }

func mayHold(m model.Mount) bool {
	return binds.MayHoldData(m) || (isLocalVolume(m) && !(m.Anonymous() && m.Scratch()))
}

func isLocalVolume(m model.Mount) bool {
	return model.TaskSpec{Mounts: []model.Mount{m}}.LocalVolumes() != nil
}

// Holds returns the mounts that keep the slot of a task on a node. The task need not exist yet.
func (f Finder) Holds(t *model.Task) []model.Hold {
	if t.Slot == 0 || !t.Spec.HasData() {
		return nil
	}
	return slices.DeleteFunc(f.volumeTaskOf(t).holds(), func(h model.Hold) bool { return h.Node == "" })
}

// holds is Holds, with the volumes that have no node yet.
func (vt volumeTask) holds() []model.Hold {
	if vt.service == nil || vt.isJob {
		return nil
	}
	return slices.Concat(vt.volumeHolds(), vt.bindHolds())
}

// hasDecidedOnLoss reports whether a user has chosen the action for a lost node, so that the files do not count.
func (vt volumeTask) hasDecidedOnLoss() bool {
	return vt.Spec.NodeLoss.Action != model.NodeLossDefault && !vt.Spec.NodeLoss.Implied
}

func (vt volumeTask) volumeHolds() (holds []model.Hold) {
	if !vt.Spec.Pinned() || vt.uses == nil {
		return nil
	}
	sources := vt.sources()
	for i, m := range filter(vt.Spec.Mounts, isLocalVolume) { // vt.uses has the same order, with the expanded names
		m.Source = vt.uses[i].Name
		h := model.Hold{Mount: m, Node: vt.slot.Node}
		var files copies
		for _, s := range sources {
			if s.Name == m.Source && s.dataCopy != nil {
				h.Node = s.dataCopy.Node
				files = copies{s.dataCopy}
			} else if s.Name == m.Source {
				files = s.candidates
			}
		}
		if vt.hasDecidedOnLoss() || !vt.isDispensable(m, files) {
			holds = append(holds, h)
		}
	}
	return holds
}

// isDispensable reports whether a task loses nothing if it starts without some copies of a volume. A node that cannot
// tell never reports one as pristine.
func (f Finder) isDispensable(m model.Mount, files copies) bool {
	hasData := func(c *model.VolumeCopy) bool { return c.Lost() || (c.MayHaveData() && !c.Pristine) }
	return f.state.Level() >= model.DataLevel && m.Anonymous() && (m.Scratch() || !slices.ContainsFunc(files, hasData))
}

func (vt volumeTask) bindHolds() (holds []model.Hold) {
	waits := vt.Spec.NodeLoss.Action == model.NodeLossWait && vt.hasDecidedOnLoss()
	if !waits {
		for _, n := range vt.dataBinds().needs {
			if n.holder != "" {
				holds = append(holds, model.Hold{Mount: n.Mount, Node: n.holder})
			}
		}
	}
	for _, m := range filter(vt.Spec.Mounts, binds.MayHoldData) {
		isLocal := vt.slot.Used && slices.Contains(vt.slot.LocalBinds, m.Source) && vt.followsData()
		if waits || (isLocal && !vt.isReported(m)) {
			holds = append(holds, model.Hold{Mount: m, Node: vt.slot.Node})
		}
	}
	return holds
}

// isReported reports whether nodes report the source of a bind mount.
func (f Finder) isReported(m model.Mount) bool {
	return f.state.Level() >= model.DataLevel && binds.Watched(model.TaskSpec{Mounts: []model.Mount{m}}) != nil
}

// hasUnreportedData reports whether the task may have data on the slot's node that neither sources nor binds locate.
func (vt volumeTask) hasUnreportedData() bool {
	isUnreported := func(m model.Mount) bool {
		hasNoReports := !vt.isReported(m) && !binds.OfSystem(m.Source)
		return m.Type == model.MountBind && !m.ReadOnly && (hasNoReports || vt.hasDecidedOnLoss())
	}
	return vt.hasPerNodeData() || slices.ContainsFunc(vt.Spec.Mounts, isUnreported)
}

// sourcesThatCount leaves out the dispensable volumes that would make a task wait for a decision: those without a
// current copy, and those that are not on holder, the node that its bind mounts need.
func (vt volumeTask) sourcesThatCount(sources []source, holder model.NodeID) []source {
	if !slices.ContainsFunc(vt.Spec.Mounts, model.Mount.Anonymous) {
		return sources
	}
	holds := vt.volumeHolds()
	for _, h := range holds {
		if holder == "" {
			holder = h.Node
		}
	}
	return filter(sources, func(s source) bool {
		isHold := slices.ContainsFunc(holds, func(h model.Hold) bool { return h.Source == s.Name })
		isAtHand := s.dataCopy != nil && (holder == "" || s.dataCopy.Node == holder)
		return isHold || isAtHand || !vt.Spec.Pinned()
	})
}

// Pinned is model.Task.Pinned for the next task of a slot. It hides the method of the task, whose fields Tied and Untied
// are only set once that has a node.
func (vt volumeTask) Pinned() bool {
	if vt.state.Level() < model.DataLevel {
		return vt.Spec.Pinned() || vt.state.TiedBySlot(vt.Task)
	}
	if vt.hasDecidedOnLoss() || vt.isJob {
		return vt.Spec.Pinned()
	}
	return vt.holds() != nil
}

// Pinned reports whether the slot of a task keeps its node even if that is not usable. The task need not exist yet.
func (f Finder) Pinned(t *model.Task) bool { return t.Spec.HasData() && f.volumeTaskOf(t).Pinned() }

// TieDecider decides Task.Tied and Task.Untied for the tasks of one service that have a node. The state must not change
// while it is in use, except by such decisions.
type TieDecider struct {
	Finder
	bindHolds map[bindHoldsKey][]model.Hold // they are costly, and the same for all tasks with one key
}

type bindHoldsKey struct {
	node                  model.NodeID
	version               uint64
	isUsed, hasLocalBinds bool
}

// Tie returns these fields for a task. A mount that the service has lost holds the task no longer,
// unless other data takes its place, because its successor starts without it in any case.
func (r *TieDecider) Tie(t *model.Task) (tied, untied bool) {
	slot, _ := r.state.Slot(t.Service, t.Slot)
	vt := volumeTask{Finder: r.Finder, Task: t, service: r.state.Shared().Service(t.Service), slot: slot}
	if vt.hasDecidedOnLoss() {
		return false, false
	}
	tied = r.isHeldByBinds(vt)
	// On a LAN, the successor would share its addresses with a task that may still run.
	return tied, !tied && t.Spec.Pinned() && r.state.LANs(t.Networks) == nil && !vt.hasVolumeData()
}

// isStillMounted reports whether the service still has one of the task's mounts, or other data in its place.
func (vt volumeTask) isStillMounted(m model.Mount) bool {
	return slices.ContainsFunc(vt.service.Spec.Task.Mounts, func(o model.Mount) bool {
		takesItsPlace := o.Target == m.Target && mayHold(o)
		return takesItsPlace || (o.Type == m.Type && o.Source == m.Source)
	})
}

// hasVolumeData reports whether a volume holds a task on the node to which it is assigned.
func (vt volumeTask) hasVolumeData() bool {
	for i, m := range vt.Spec.Mounts {
		if !isLocalVolume(m) || !vt.isStillMounted(m) {
			continue
		}
		if !m.Anonymous() {
			return true
		}
		name := vt.SpecOn(model.Node{ID: vt.Node}).Mounts[i].Source
		c, _ := vt.state.Volume(name, vt.Node)
		if !vt.isDispensable(m, copies{&c}) {
			return true
		}
	}
	return false
}

func (r *TieDecider) isHeldByBinds(vt volumeTask) bool {
	if vt.slot.Node != vt.Node || !slices.ContainsFunc(vt.Spec.Mounts, binds.MayHoldData) {
		return false
	}
	vt.Task = new(*vt.Task) // its successor would get the present constraints
	vt.Spec.Placement = vt.service.Spec.Task.Placement
	key := bindHoldsKey{vt.Node, vt.SpecVersion, vt.slot.Used && !vt.slot.Released, vt.slot.LocalBinds != nil}
	holds, known := r.bindHolds[key]
	if !known {
		holds = vt.bindHolds()
		if r.bindHolds == nil {
			r.bindHolds = map[bindHoldsKey][]model.Hold{}
		}
		r.bindHolds[key] = holds
	}
	return slices.ContainsFunc(holds, func(h model.Hold) bool { return h.Node == vt.Node && vt.isStillMounted(h.Mount) })
}

package volumeplacement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// An activation makes an imported backup the copy that services use (imported.go). It does so by releases, each of
// which lets a slot leave its data and start on the importing node. This file handles services with several replicas,
// which have a separate copy of the volume on each node. The managers record only the copy of the first replica, so
// each other replica needs a release of its own.

// activateForReplicas is Activate for a volume that exists once per node. The import replaces the copy of only one
// node. If several nodes have one, it must be clear which: see the preferences below. recent tells which earlier
// imports belong to the same restore.
func (f Finder) activateForReplicas(name string, to model.Node, recent *Recent) (a Activation, err error) {
	var tasks []volumeTask
	for _, c := range f.state.Shared().Copies(name) {
		here := f.slotsMounting(c)
		if c.Node == to.ID && here != nil && !c.Outdated { // replicas use the imported copy already
			return a, nil
		}
		tasks = append(tasks, here...)
	}
	switch {
	case tasks == nil && f.spreadingService(name).Spec.Mode.PerNode(): // a global service already has a task there
		return a, nil
	case tasks == nil: // no slot uses the volume, so the copy is only recorded as current
		return f.activateWithoutRelease(name, mainBranch, to.ID)
	}
	isUnavailable := func(vt volumeTask) bool { return !f.isReady(vt.slot.Node) || vt.lastUsedCopy(name).Lost() }
	isGoneForGood := func(vt volumeTask) bool { return f.state.Gone(vt.lastUsedCopy(name)) }
	isAwaited := func(vt volumeTask) bool { return vt.activationAwaits(name, to.ID, recent) }
	// The import replaces the copy of one slot. In this order, it prefers a slot:
	//   - whose restore has begun with another volume, and now waits for this one;
	//   - whose node is not ready, or whose data is missing;
	//   - whose data cannot return, because it is missing or its node was removed.
	replaced := slices.MinFunc(narrowByPreference(tasks, isAwaited, isUnavailable, isGoneForGood), bySlot)
	onSameCopy := f.slotsMounting(replaced.lastUsedCopy(name))
	onSeveralNodes := len(onSameCopy) < len(tasks)
	if onSeveralNodes && !isUnavailable(replaced) && !isAwaited(replaced) {
		return a, fmt.Errorf("service %s has a separate volume %s on each node: omit --activate, and choose a slot "+
			"with `swarmnet service release --node %s %[1]s.SLOT`",
			f.spreadingService(name).Spec.Name, name, f.Name(to.ID))
	}
	if err := checkTarget(onSameCopy, to); err != nil {
		return a, err
	}
	// One of the slots on that copy is released, and the others go along or get their own releases.
	a, err = leadingTask(onSameCopy, to).activate(name, to, recent)
	if onSeveralNodes {
		a.Notes = append(a.Notes, fmt.Sprintf("the import replaces only the volume %s that %s had on %s",
			name, slotNames(onSameCopy), f.describeNode(replaced.slot.Node)))
	}
	return a, err
}

func bySlot(a, b volumeTask) int { return cmp.Compare(a.Slot, b.Slot) }

// slotsMounting returns the slots that mount a copy, the lowest first. Unlike followersOf, it includes all replicas.
func (f Finder) slotsMounting(c *model.VolumeCopy) (out []volumeTask) {
	named := func(u model.VolumeUse) bool { return u.Name == c.Name }
	for sl := range f.state.Shared().SlotsOn(c) {
		vt := f.nextTaskOf(sl)
		active := !vt.isJob && !vt.service.Removing && !vt.isScaledDownReplica(c.Name)
		if active && slices.ContainsFunc(vt.uses, named) {
			out = append(out, vt)
		}
	}
	slices.SortStableFunc(out, bySlot)
	return out
}

// perNodeCopies returns the copies that the slot has used, but that the managers do not track, as with replicas 2 and
// up.
func (vt volumeTask) perNodeCopies() (out copies) {
	for _, u := range vt.uses {
		if c := vt.lastUsedCopy(u.Name); c != nil && !vt.isTracked(u) {
			out = append(out, c)
		}
	}
	return out
}

// sharersOutsideGroup returns the slots that share the task's data and can go to a node, but need their own release.
// These are replicas on the same copies, and services with the same bind mounts. group has the slots that the task's
// release takes along anyway.
func (vt volumeTask) sharersOutsideGroup(group []volumeTask, to model.Node) []volumeTask {
	if vt.slot.Node == to.ID { // the slot stays where it is, so nobody has to follow
		return nil
	}
	all := slices.Clone(group)
	seen := map[string]bool{} // ids of slots, copies and services
	// isNew also marks the id as seen.
	isNew := func(id string) bool {
		wasSeen := seen[id]
		seen[id] = true
		return !wasSeen
	}
	for _, m := range group {
		seen[m.slot.ID] = true
	}
	for i := 0; i < len(all); i++ { // all grows, so the sharers of sharers are found, too
		for _, m := range all[i].directSharers(isNew) {
			movesByItself := m.OnNodeLoss() == model.NodeLossFence // a fenced task is replaced without a release
			mayGo := !m.isJob && !movesByItself && !m.hasDataOnSeveralNodes() && m.checkNode(to) == nil
			if isNew(m.slot.ID) && m.slot.Node == vt.slot.Node && mayGo {
				all = append(all, m)
			}
		}
	}
	return all[len(group):]
}

// directSharers returns the slots that use the task's copies or bind mounts. It skips the copies and services for whose
// ids isNew returns false.
func (vt volumeTask) directSharers(isNew func(id string) bool) (out []volumeTask) {
	for _, u := range vt.uses {
		if c := vt.lastUsedCopy(u.Name); c != nil && isNew(c.ID) {
			out = append(out, vt.slotsMounting(c)...)
		}
	}
	if isNew(string(vt.Service)) {
		out = append(out, vt.folderSharers()...)
	}
	return out
}

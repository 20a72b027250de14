package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// Many programs save when they stop. So a task goes to another node only after the writers of its files have ended.

// AwaitsPredecessor reports whether a task of the same slot may yet make a mount hold the slot on another node than to.
func (f Finder) AwaitsPredecessor(t *model.Task, to model.NodeID) bool {
	vt := f.volumeTaskOf(t)
	mayBecomeHold := func(m model.Mount) bool {
		isLocalFolder := binds.MayHoldData(m) && f.isOnOwnDisk(m.Source, vt.slot.Node)
		return isLocalFolder || (m.Anonymous() && !m.Scratch())
	}
	if !vt.needsLastWrites(to) || !slices.ContainsFunc(t.Spec.Mounts, mayBecomeHold) {
		return false
	}
	for o := range f.state.Shared().TasksBeside(t) {
		if o.Node == vt.slot.Node && f.mayStillWrite(o) {
			return true
		}
	}
	return false
}

// StoppingSharer returns a task of another service that is stopping on another node than to, and may yet write to a
// folder that t needs. It returns nil if there is none.
func (f Finder) StoppingSharer(t *model.Task, to model.NodeID) *model.Task {
	vt := f.volumeTaskOf(t)
	if !vt.needsLastWrites(to) {
		return nil
	}
	for _, m := range binds.Watched(t.Spec) {
		if m.Scratch() {
			continue
		}
		for _, w := range vt.writersOf(m) {
			for o := range f.state.Shared().TasksByService(w.service.ID) {
				isStopping := !o.Wanted() && f.mayStillWrite(o) && !o.Status.Unkillable()
				if isStopping && o.Node != to && f.isOnOwnDisk(w.path, o.Node) && vt.allowsNode(o.Node) {
					return o
				}
			}
		}
	}
	return nil
}

// needsLastWrites reports whether later writes can keep the task from going to a node.
func (vt volumeTask) needsLastWrites(to model.NodeID) bool {
	followsData := vt.state.Level() >= model.DataLevel && !vt.isJob && binds.FollowsData(vt.service.Spec)
	return followsData && !vt.slot.Released && vt.slot.Node != to
}

func (f Finder) mayStillWrite(t *model.Task) bool {
	return t.Status.State >= model.TaskAssigned && !t.Status.State.Terminal() && f.isReady(t.Node)
}

func (f Finder) isOnOwnDisk(path string, node model.NodeID) bool {
	s := f.bindSource(path, node)
	return !s.Remote && s.State != model.BindSpecial
}

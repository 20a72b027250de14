package volumeplacement

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// The sharers of a bind mount are the slots of other services that write to its files. A task goes to their node, so
// that readers and writers see one folder.

const labelStack = "com.docker.stack.namespace"

// sharedFolder is the source of a bind mount, to which a service writes.
type sharedFolder struct {
	service *model.Service
	path    string
}

// writersOf returns the other services that write to the files of a mount. In one stack, any overlap counts. Another
// stack counts only if the mount is within its data, because a tool may mount a parent of many such folders.
func (vt volumeTask) writersOf(m model.Mount) (found []sharedFolder) {
	for _, o := range vt.state.Shared().ServicesByBind(m.Source) {
		if o.ID == vt.Service || o.Spec.Mode != model.Replicated || !binds.FollowsData(o.Spec) {
			continue
		}
		sameStack := o.Spec.Labels[labelStack] == vt.service.Spec.Labels[labelStack]
		for _, theirs := range binds.Watched(o.Spec.Task) {
			inTheirData := binds.Within(m.Source, theirs.Source) && !theirs.Scratch()
			overlaps := sameStack && binds.Overlap(m.Source, theirs.Source)
			if !theirs.ReadOnly && (inTheirData || overlaps) {
				found = append(found, sharedFolder{o, theirs.Source})
			}
		}
	}
	return found
}

// sharersOf returns the sources to which the sharers of a mount write, on the eligible nodes.
func (b *Binds) sharersOf(m model.Mount) (sources []model.BindSource) {
	for _, w := range b.task.writersOf(m) {
		sources = append(sources, b.slotSources(w.service, w.path)...)
	}
	return sources
}

// placedSlots returns the slots of a service that have a node and keep it, except for the task's own. The first slot
// counts even without replicas, because its data is still there.
func (vt volumeTask) placedSlots(s *model.Service) (slots []model.Slot) {
	for sl := range vt.state.Slots(s.ID) {
		if sl.ID != vt.slot.ID && sl.Node != "" && !sl.Released && sl.Number <= max(1, s.Spec.Replicas) {
			slots = append(slots, sl)
		}
	}
	return slots
}

// slotSources returns the records of a path on those eligible nodes that have a slot of a service.
func (b *Binds) slotSources(s *model.Service, path string) (sources []model.BindSource) {
	hasSlot := map[model.NodeID]bool{}
	for _, sl := range b.task.placedSlots(s) {
		hasSlot[sl.Node] = true
	}
	for _, n := range b.eligible {
		if hasSlot[n.ID] {
			sources = append(sources, b.task.bindSource(path, n.ID))
		}
	}
	return sources
}

// nodesToShare returns the nodes that a task prefers, because other services use the files of a mount there. So they
// are together when files appear. Several replicas rather spread, if there are files already.
func (b *Binds) nodesToShare(m model.Mount, sharers []model.BindSource) (nodes []model.NodeID) {
	vt := b.task
	isSingle := !vt.service.Spec.SpreadsVolumes()
	for _, s := range sharers {
		if isSingle || (s.State == model.BindEmpty && !m.Scratch()) {
			nodes = append(nodes, s.Node)
		}
	}
	if nodes != nil || m.ReadOnly || !isSingle || !vt.followsData() {
		return nodes
	}
	for _, o := range vt.state.Shared().ServicesByBind(m.Source) { // a reader may have started first
		if o.ID == vt.Service || o.Spec.Mode.PerNode() || o.Spec.Labels[labelStack] != vt.service.Spec.Labels[labelStack] {
			continue
		}
		for t := range vt.state.Shared().TasksByService(o.ID) {
			if t.Wanted() && t.Node != "" && !slices.Contains(nodes, t.Node) {
				nodes = append(nodes, t.Node)
			}
		}
	}
	return nodes
}

// sharersOnNode returns the sharers of a mount on the slot's node.
func (vt volumeTask) sharersOnNode(m model.Mount) (sharers []volumeTask) {
	for _, w := range vt.writersOf(m) {
		for _, sl := range vt.placedSlots(w.service) {
			if sl.Node == vt.slot.Node {
				sharers = append(sharers, vt.nextTaskOf(&sl))
			}
		}
	}
	return sharers
}

// isHeldBySharer reports whether a sharer will stay on the slot's node. If the task left, each would write to its own
// folder. On shared storage, they need not be together.
func (b *Binds) isHeldBySharer(n bindNeed) bool {
	own := n.anchors[0]
	isShared := own.Remote || slices.ContainsFunc(b.sourcesOf(own.Path), func(s model.BindSource) bool {
		return s.Node != own.Node && s.Storage != "" && s.Storage == own.Storage
	})
	return !isShared && slices.ContainsFunc(b.task.sharersOnNode(n.Mount), func(o volumeTask) bool {
		theirs := o.bindsByItself()
		return o.volumeHolds() != nil || theirs.Holder() != "" || o.Spec.NodeLoss.Action == model.NodeLossWait
	})
}

// folderSharers returns the other slots on the slot's node that write to the task's data, directly or through each
// other. They must change nodes together.
func (vt volumeTask) folderSharers() []volumeTask {
	group := []volumeTask{vt}
	for i := 0; i < len(group) && vt.slot.Node != ""; i++ {
		member := group[i]
		for _, m := range filter(binds.Watched(member.Spec), binds.MayHoldData) {
			if !member.followsData() || member.bindSource(m.Source, vt.slot.Node).Remote {
				continue
			}
			others := member.sharersOnNode(m)
			for _, sl := range member.placedSlots(member.service) { // its other replicas
				if sl.Node == vt.slot.Node {
					others = append(others, vt.nextTaskOf(&sl))
				}
			}
			for _, o := range others {
				if !slices.ContainsFunc(group, func(m volumeTask) bool { return m.slot.ID == o.slot.ID }) {
					group = append(group, o)
				}
			}
		}
	}
	return group[1:]
}

// FolderSharers returns the next tasks of the slots that a release must take along, because they write to the same
// folders as a task.
func (f Finder) FolderSharers(t *model.Task) (tasks []*model.Task) {
	for _, o := range f.volumeTaskOf(t).folderSharers() {
		tasks = append(tasks, o.Task)
	}
	return tasks
}

// settleTime is the time in which a user may edit a file on one node after the other, before its readers move.
const settleTime = 30 * time.Second

// LeftByWriter reports whether a running task reads a folder whose writer has started on another node, with other files.
// It must follow from the returned time on.
func (f Finder) LeftByWriter(t *model.Task) (from time.Time, left bool) {
	b := f.Binds(t)
	for _, n := range b.needs {
		if !n.follows || !n.ReadOnly || b.reachesAnchor(n, t.Node) {
			continue
		}
		for _, a := range n.anchors {
			hasStarted := !a.Chosen.IsZero() && a.State == model.BindFilled
			if !hasStarted || !takesTasks(f.state.Shared().Node(a.Node)) || b.Check(a.Node) != nil {
				continue
			}
			if f.bindSource(a.Path, t.Node).LeftFor != "" {
				return time.Time{}, true
			}
			return a.Meta.UpdatedAt.Add(settleTime), true
		}
	}
	return time.Time{}, false
}

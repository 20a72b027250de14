package volumeplacement

import (
	"maps"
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

// inOneStack is false for services without a stack, which have nothing to do with each other.
func inOneStack(a, b *model.Service) bool {
	return a.Spec.Labels[labelStack] != "" && a.Spec.Labels[labelStack] == b.Spec.Labels[labelStack]
}

// seesWrites reports whether a mount is meant to show the files that another service writes to its own. In one stack,
// any overlap counts. Otherwise the mount must be within that data, because a tool may mount a parent of many folders.
func seesWrites(m, written model.Mount, isOneStack bool) bool {
	if isOneStack {
		return !written.ReadOnly && binds.Overlap(m.Source, written.Source)
	}
	return !written.ReadOnly && binds.Within(m.Source, written.Source) && !written.Scratch()
}

// writersOf returns the other services that write to the files of a mount.
func (vt volumeTask) writersOf(m model.Mount) (found []sharedFolder) {
	for _, o := range vt.state.Shared().ServicesByBind(m.Source) {
		if o.ID == vt.Service || o.Spec.Mode != model.Replicated || !binds.FollowsData(o.Spec) {
			continue
		}
		for _, theirs := range binds.Watched(o.Spec.Task) {
			if seesWrites(m, theirs, inOneStack(o, vt.service)) {
				found = append(found, sharedFolder{o, theirs.Source})
			}
		}
	}
	return found
}

// sharersOf returns the sources to which the sharers of a mount write, on the eligible nodes. Those of the task's own
// stack hide the others, because two stacks may use one path on different nodes.
func (b *Binds) sharersOf(m model.Mount) []*model.BindSource {
	vt := b.task
	writers := vt.writersOf(m)
	if writers == nil || !b.sharesFiles(m) {
		return nil
	}
	sharers := b.slotSources(filter(writers, func(w sharedFolder) bool { return inOneStack(w.service, vt.service) }))
	if sharers == nil {
		sharers = b.slotSources(writers)
	}
	if !slices.ContainsFunc(b.sourcesOf(m.Source), hasState(model.BindFilled)) {
		return sharers
	}
	// The writer of a parent folder, such as a file manager, must not draw the task away from the files that it needs.
	return filter(sharers, func(s *model.BindSource) bool {
		there := vt.bindSource(m.Source, s.Node).State
		return binds.Within(s.Path, m.Source) || (there != model.BindMissing && there != model.BindEmpty)
	})
}

// placedSlots returns the slots of a service that have a node and keep it, except for the task's own. The first slot
// counts even without replicas, because its data is still there.
func (vt volumeTask) placedSlots(s *model.Service) (slots []*model.Slot) {
	for number := range max(1, s.Spec.Replicas) {
		sl := vt.state.Shared().Slot(model.SlotID(s.ID, number+1))
		if sl != nil && sl.ID != vt.slot.ID && sl.Node != "" && !sl.Released {
			slots = append(slots, sl)
		}
	}
	return slots
}

// slotSources returns the records of some folders on those eligible nodes that have a slot of their services.
func (b *Binds) slotSources(folders []sharedFolder) (sources []*model.BindSource) {
	nodesByPath := map[string]map[model.NodeID]bool{}
	for _, f := range folders {
		if nodesByPath[f.path] == nil {
			nodesByPath[f.path] = map[model.NodeID]bool{}
		}
		for _, sl := range b.task.placedSlots(f.service) {
			nodesByPath[f.path][sl.Node] = true
		}
	}
	for _, path := range slices.Sorted(maps.Keys(nodesByPath)) {
		for _, n := range b.eligible {
			if nodesByPath[path][n.ID] {
				sources = append(sources, b.task.bindSource(path, n.ID))
			}
		}
	}
	return sources
}

// nodesToShare returns the nodes that a task prefers, because other services use the files of a mount there. So they
// are together when files appear. Several replicas rather spread, if there are files already. So do all services on
// shared storage.
func (b *Binds) nodesToShare(n bindNeed) (nodes []model.NodeID) {
	m, isSingle := n.Mount, !b.task.service.Spec.SpreadsVolumes()
	used := n.anchors
	if !n.follows {
		used = b.sharersOf(m)
	}
	if used == nil && isSingle && !m.ReadOnly && b.sharesFiles(m) {
		used = b.readerSources(m)
	}
	// The task of a service that was just removed may still be stopping, and write to its empty folder.
	if used == nil && !n.isOwn && len(n.anchors) == 1 && n.anchors[0].State == model.BindEmpty {
		used = n.anchors
	}
	for _, s := range used {
		awaitsFiles := s.State == model.BindEmpty && !m.Scratch()
		if (isSingle || awaitsFiles) && !b.isOnSharedStorage(s) {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

// readerSources returns the records of a mount's source on the nodes where other services' tasks would see its files.
// Those may have started before the writer.
func (b *Binds) readerSources(written model.Mount) []*model.BindSource {
	vt, hasReader := b.task, map[model.NodeID]bool{}
	for _, o := range vt.state.Shared().ServicesByBind(written.Source) {
		sees := func(m model.Mount) bool { return seesWrites(m, written, inOneStack(o, vt.service)) }
		if o.ID == vt.Service || o.Spec.Mode.PerNode() || !slices.ContainsFunc(binds.Watched(o.Spec.Task), sees) {
			continue
		}
		for t := range vt.state.Shared().TasksByService(o.ID) {
			hasReader[t.Node] = hasReader[t.Node] || t.Wanted()
		}
	}
	return filter(b.sourcesOf(written.Source), func(s *model.BindSource) bool { return hasReader[s.Node] })
}

// slotsOn returns those placedSlots of a service that are on a node.
func (vt volumeTask) slotsOn(node model.NodeID, s *model.Service) []*model.Slot {
	return filter(vt.placedSlots(s), func(sl *model.Slot) bool { return sl.Node == node })
}

// holdWithSharers holds a writer if a sharer will stay on the node of its anchor. Otherwise each would write to its own
// folder. On shared storage, they need not be together.
func (b *Binds) holdWithSharers() {
	vt := b.task
	// A sharer with the same mounts and constraints is held by nothing that does not hold the task itself.
	mayStay := func(w sharedFolder) bool {
		theirs := &w.service.Spec.Task
		hasOtherMounts := len(theirs.Mounts) > 1 || !slices.ContainsFunc(vt.Spec.Mounts, hasSource(w.path))
		hasOtherNodes := !slices.Equal(theirs.Placement.Constraints, vt.Spec.Placement.Constraints)
		return hasOtherMounts || hasOtherNodes || theirs.NodeLoss.Action == model.NodeLossWait
	}
	for i, n := range b.needs {
		joinsWriters := n.follows && len(n.anchors) == 1 && binds.MayHoldData(n.Mount) && !vt.isJob
		if n.holder != "" || !(n.isOwn || joinsWriters) || b.isOnSharedStorage(n.anchors[0]) {
			continue
		}
		node := n.anchors[0].Node
		stays := func(w sharedFolder) bool {
			return mayStay(w) && slices.ContainsFunc(vt.slotsOn(node, w.service), vt.isHeldByItself)
		}
		if slices.ContainsFunc(vt.writersOf(n.Mount), stays) {
			b.needs[i].holder = node
		}
	}
}

func hasSource(path string) func(model.Mount) bool {
	return func(m model.Mount) bool { return m.Source == path }
}

// isHeldByItself reports whether a slot has a hold that it does not owe to a sharer.
func (f Finder) isHeldByItself(sl *model.Slot) bool {
	vt := f.nextTaskOf(sl)
	if vt.Spec.NodeLoss.Action == model.NodeLossWait || vt.volumeHolds() != nil {
		return true
	}
	b := vt.anchorsOf(dataMounts(vt.Spec))
	return slices.ContainsFunc(b.needs, func(n bindNeed) bool { return n.isOwn && n.holder != "" })
}

// folderSharers returns the other slots on the slot's node that write to the task's data or share its network namespace,
// directly or through each other. They must change nodes together. Peers in the group of a volume are left to that.
func (vt volumeTask) folderSharers() []volumeTask {
	type search struct{ path, stack string }
	group, isMember, isDone := []volumeTask{vt}, map[string]bool{vt.slot.ID: true}, map[search]bool{}
	add := func(s *model.Service) {
		for _, sl := range vt.slotsOn(vt.slot.Node, s) {
			if !isMember[sl.ID] {
				isMember[sl.ID] = true
				group = append(group, vt.nextTaskOf(sl))
			}
		}
	}
	for i := 0; i < len(group) && vt.slot.Node != ""; i++ {
		member := group[i]
		for _, peer := range member.peersOutsideGroup() {
			if peer.slot.Node == vt.slot.Node && !peer.slot.Released && !isMember[peer.slot.ID] {
				isMember[peer.slot.ID] = true
				group = append(group, peer)
			}
		}
		for _, m := range dataMounts(member.Spec) {
			key := search{m.Source, member.service.Spec.Labels[labelStack]}
			if isDone[key] || !member.followsData() || vt.bindSource(m.Source, vt.slot.Node).Remote {
				continue
			}
			isDone[key] = true
			for _, w := range member.writersOf(m) {
				add(w.service)
			}
			add(member.service) // its other replicas
		}
	}
	return group[1:]
}

// FolderSharers returns the next tasks of the slots that a release must take along, because they write to the same
// folders as a task, or share its network namespace.
func (f Finder) FolderSharers(t *model.Task) (tasks []*model.Task) {
	for _, o := range f.volumeTaskOf(t).folderSharers() {
		tasks = append(tasks, o.Task)
	}
	return tasks
}

// SettleTime is the time in which a user may edit a file on one node after the other, before its readers move.
const SettleTime = 30 * time.Second

// LeftByWriter reports whether a running task reads a folder whose writer has started on another node, with other files.
// It must follow when SettleTime has passed since the returned time.
func (f Finder) LeftByWriter(t *model.Task) (since time.Time, left bool) {
	vt := f.volumeTaskOf(t)
	hasWriters := func(m model.Mount) bool { return m.ReadOnly && vt.writersOf(m) != nil }
	if !slices.ContainsFunc(binds.Watched(t.Spec), hasWriters) {
		return time.Time{}, false
	}
	b := vt.binds()
	for _, n := range b.needs {
		lacksFiles := n.follows && n.ReadOnly && !b.reachesAnchor(n, t.Node)
		if !lacksFiles || slices.ContainsFunc(b.sharersOf(n.Mount), isOn(t.Node)) { // or it is beside another writer
			continue
		}
		own := f.bindSource(n.Source, t.Node)
		for _, a := range n.anchors {
			hasStarted := !a.Chosen.IsZero() && a.State == model.BindFilled
			// An upgrade replaces no task. So one that has run apart since before its node's first report stays, until the
			// writer starts again.
			wasApart := own.Meta.Created == 0 || (t.Balanced < own.Meta.Created && a.Chosen.Before(own.Meta.CreatedAt))
			if !hasStarted || wasApart || !takesTasks(f.state.Shared().Node(a.Node)) || b.Check(a.Node) != nil {
				continue
			}
			if f.bindSource(a.Path, t.Node).LeftFor != "" {
				return time.Time{}, true
			}
			return a.Meta.UpdatedAt, true
		}
	}
	return time.Time{}, false
}

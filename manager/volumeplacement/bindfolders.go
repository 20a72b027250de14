package volumeplacement

import (
	"path"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A deploy creates a missing folder once. If each task did, it would hide the loss of the folder. This file decides
// whether a folder is created, and on which node.

// checkSource plans to create a source, or refuses it if a task would fail or start without files that exist elsewhere.
func (p *bindPlanner) checkSource(t *plannedTask, b PlannedBind, all []*plannedTask) {
	m := t.mountOf(b.Path)
	missing := p.nodesWith(t.nodes, b.Path, model.BindMissing)
	if m.Source == "" || missing == nil {
		return
	}
	isAbsent := p.nodesWith(t.nodes, b.Path, model.BindEmpty, model.BindFilled, model.BindSpecial) == nil
	if isAbsent && !p.checkAbsentSource(t, b, m, all) {
		return
	}
	if !isAbsent && t.Slot == globalSlot && b.Relative { // it runs only where the source is
		return
	}
	spec := t.service.Spec
	hasFiles := p.nodesWith(t.nodes, b.Path, model.BindFilled, model.BindSpecial) != nil
	isShared := slices.ContainsFunc(all, func(o *plannedTask) bool { return o.writesAround(b.Path) })
	needsManyNodes := spec.SpreadsVolumes() && (m.Scratch() || wantsPerNodeVolumes(spec))
	switch {
	case !b.MayCreate:
	case m.CreateSource && !isShared: // each task creates it
	case t.Slot == globalSlot: // it also gets future nodes
		p.Folders = append(p.Folders, model.BindSource{Path: b.Path})
		p.note(Decision, t, b.Path, "%s is created on %s as an empty folder", b.Path, p.nodeNames(missing))
	case hasFiles && !m.Scratch(): // the tasks go to those files
	case needsManyNodes, !b.Relative && !isShared: // any node may get a task
		if !t.hasMounted(b.Path) || m.Scratch() {
			p.createOn(t, b.Path, filter(missing, p.isReady))
		}
	default:
		t.toAdd = append(t.toAdd, b)
	}
}

// writesAround reports whether the task keeps data in, above or below a path, and stays with it.
func (t *plannedTask) writesAround(path string) bool {
	return t.followsData() && slices.ContainsFunc(binds.Watched(t.Spec), func(m model.Mount) bool {
		return binds.MayHoldData(m) && binds.Overlap(m.Source, path)
	})
}

// checkAbsentSource handles a source that no eligible node is known to have. It reports whether it may be created.
func (p *bindPlanner) checkAbsentSource(t *plannedTask, b PlannedBind, m model.Mount, all []*plannedTask) bool {
	isData := binds.MayHoldData(m) && t.followsData()
	createsIt := func(o *plannedTask) bool {
		return slices.ContainsFunc(o.Binds, func(theirs PlannedBind) bool {
			return theirs.MayCreate && binds.Within(theirs.Path, b.Path)
		})
	}
	elsewhere := p.nodesWith(p.allNodes(), b.Path, model.BindFilled)
	silent := p.nodesWith(t.nodes, b.Path, model.BindUnknown)
	unmounted := p.nodesWith(t.nodes, b.Path, model.BindUnmounted)
	mayReturn := silent != nil || unmounted != nil
	hasLostData := isData && t.slot.Used
	switch {
	case !isData && !b.Relative, m.Scratch() && b.MayCreate: // as in Swarm, tasks fail until a user creates it
		return true
	case t.hasMounted(b.Path) && (mayReturn || hasLostData): // its tasks say why they wait
	case elsewhere != nil && (b.Relative || t.writersOf(m) == nil):
		p.note(Refusal, t, b.Path, "%s is only on %s, which the constraints exclude: copy it to %s",
			b.Path, p.nodeNames(elsewhere), p.Name(t.nodes[0]))
	case !b.MayCreate && !b.Relative: // it is left to its user
	case b.OnClient:
		p.note(Refusal, t, b.Path, "no node has %s: copy it to one; only small files that are mounted with :ro are sent",
			b.Path)
	case unmounted != nil:
		p.note(Refusal, t, b.Path, "on %s, %v", p.nodeNames(unmounted), binds.UnmountedError(b.Path))
	case silent != nil:
		p.note(Refusal, t, b.Path, "%s may be on %s, which cannot be asked: wait, or create it on another node",
			b.Path, p.nodeNames(silent))
	case t.hasMounted(b.Path) && !m.CreateSource && t.hasRun():
		p.note(Warning, t, b.Path, "no node has %s, so new tasks fail: restore it on one, or create it there", b.Path)
	case !slices.ContainsFunc(all, createsIt):
		p.note(Refusal, t, b.Path, "no node has %s: create it first", b.Path)
	default:
		if used := p.chosenNodes(t, b.Path); used != nil && isData {
			p.note(Warning, t, b.Path, "%s is gone from %s, which had its data, so it starts empty: if that is a "+
				"mistake, remove the stack and restore the folder", b.Path, p.nodeNames(used))
		}
		return true
	}
	return false
}

// hasRun reports whether a task of the service has started.
func (t *plannedTask) hasRun() bool {
	for o := range t.state.Shared().TasksByService(t.Service) {
		if o.Balanced != 0 {
			return true
		}
	}
	return false
}

func (p *bindPlanner) chosenNodes(t *plannedTask, path string) []model.NodeID {
	return filter(t.nodes, func(id model.NodeID) bool { return !p.bindSource(path, id).Chosen.IsZero() })
}

// firstGroup returns the first task with all that must be on its node, and the others.
func firstGroup(all []*plannedTask) (group, rest []*plannedTask) {
	group, rest = []*plannedTask{all[0]}, all[1:]
	for i := 0; i < len(group); i++ {
		belongs := group[i].needsNodeOf
		group = append(group, filter(rest, belongs)...)
		rest = slices.DeleteFunc(rest, belongs)
	}
	return group, rest
}

// needsNodeOf reports whether two tasks share a folder, a volume or a network namespace, and can share a node.
func (t *plannedTask) needsNodeOf(o *plannedTask) bool {
	sharesFolder := slices.ContainsFunc(t.Binds, func(b PlannedBind) bool {
		return slices.ContainsFunc(o.Binds, func(theirs PlannedBind) bool {
			if !binds.Overlap(b.Path, theirs.Path) {
				return false
			}
			isNew := slices.Contains(t.toAdd, b) || slices.Contains(o.toAdd, theirs)
			return isNew || t.writesAround(theirs.Path) || o.writesAround(b.Path)
		})
	})
	sharesVolume := slices.ContainsFunc(t.uses, func(u model.VolumeUse) bool { return u.Follows && o.followsVolume(u.Name) })
	sharesNetwork := slices.Contains(t.state.Shared().NetworkGroup(t.service), o.service)
	hasSlots := t.Slot != globalSlot && o.Slot != globalSlot
	canShare := func(id model.NodeID) bool { return slices.Contains(o.nodes, id) }
	return (sharesFolder || sharesVolume || sharesNetwork) && hasSlots && slices.ContainsFunc(t.nodes, canShare)
}

// createFolders chooses one node for a group, and creates the folders that it lacks.
func (p *bindPlanner) createFolders(group []*plannedTask) {
	if !slices.ContainsFunc(group, func(t *plannedTask) bool { return t.toAdd != nil }) {
		return
	}
	// The rules judge the nodes as if each had the folders.
	var assumed []model.BindSource
	for _, t := range group {
		for _, b := range t.toAdd {
			for _, id := range p.nodesWith(t.nodes, b.Path, model.BindMissing) {
				assumed = append(assumed, *p.bindSource(b.Path, id))
				p.assume(model.BindSource{Node: id, Path: b.Path, State: model.BindEmpty})
			}
		}
	}
	nodes := p.allNodes()
	for _, t := range group {
		b := p.firstTaskOf(t.PlannedService.ID).binds()
		nodes = filter(nodes, func(id model.NodeID) bool { return slices.Contains(t.nodes, id) && b.Check(id) == nil })
	}
	newTasks := newTasksOf(group)
	fitting := filter(nodes, func(id model.NodeID) bool { return p.room.Fits(newTasks, id) })
	for _, s := range assumed {
		p.assume(s)
	}
	if nodes == nil {
		names := slotNames(volumeTasksOf(group))
		text := names + " share a folder or a volume, but no node suits them all: put their paths on one node, and " +
			"check their constraints"
		if len(group) == 1 {
			text = "no node has all the paths of the service: put them on one node"
		}
		p.note(Refusal, group[0], "", "%s", text)
		return
	}
	node := p.chooseNode(group, nodes, fitting)
	p.room.Take(newTasks, node)
	for _, t := range group {
		for _, b := range t.toAdd {
			// All nodes that share the storage create it, so that they report it before the first task is placed.
			sharing := filter(t.nodes, func(id model.NodeID) bool { return p.sharesNewFolder(b.Path, node, id) })
			p.createOn(t, b.Path, p.nodesWith(sharing, b.Path, model.BindMissing))
		}
	}
}

// sharesNewFolder reports whether a folder that one node creates would appear on another.
func (p *bindPlanner) sharesNewFolder(source string, a, b model.NodeID) bool {
	onShare := p.bindSource(source, a).Remote && p.bindSource(source, b).Remote
	parent := p.bindSource(path.Dir(source), a).Storage
	inOneFolder := parent != "" && parent == p.bindSource(path.Dir(source), b).Storage
	return a == b || ((onShare || inOneFolder) && p.isReady(b))
}

func volumeTasksOf(group []*plannedTask) (tasks []volumeTask) {
	for _, t := range group {
		tasks = append(tasks, t.volumeTask)
	}
	return tasks
}

// newTasksOf returns a task for each new service of a group, with the reservations of all its replicas.
func newTasksOf(group []*plannedTask) (tasks []*model.Task) {
	for _, t := range filter(group, func(t *plannedTask) bool { return t.service.SpecVersion == 1 }) {
		all := new(*t.Task)
		all.Ports = t.service.Spec.Ports
		all.Desired = model.DesireRunning
		all.Spec.Resources.Reservations.NanoCPUs *= uint64(max(t.service.Spec.Replicas, 1))
		all.Spec.Resources.Reservations.MemoryBytes *= uint64(max(t.service.Spec.Replicas, 1))
		tasks = append(tasks, all)
	}
	return tasks
}

// chooseNode returns the node for the new folders of a group. An earlier preference outweighs all later ones.
func (p *bindPlanner) chooseNode(group []*plannedTask, nodes, fitting []model.NodeID) model.NodeID {
	prefer := func(better ...model.NodeID) {
		nodes = narrowByPreference(nodes, func(id model.NodeID) bool { return slices.Contains(better, id) })
	}
	for _, t := range filter(group, func(t *plannedTask) bool { return t.Spec.HasData() }) {
		prefer(p.Of(t.Task).Node)
	}
	for _, t := range group {
		prefer(p.Of(t.Task).Choices...)
		for _, b := range t.toAdd {
			prefer(p.nodesWith(nodes, b.Path, model.BindEmpty, model.BindFilled)...)
			prefer(p.chosenNodes(t, b.Path)...)
		}
	}
	for _, t := range group {
		nodes = p.nodesSuiting(nodes, &model.Task{Spec: t.Spec}) // without a slot, only its devices count
		for _, lan := range t.LANs {
			nodes = p.nodesOnLAN(nodes, lan)
		}
	}
	prefer(filter(nodes, p.takesContainers)...)
	prefer(fitting...)
	prefer(filter(nodes, func(id model.NodeID) bool { return len(p.state.Shared().Node(id).Conditions()) == 0 })...)
	for _, t := range group {
		for _, b := range t.toAdd {
			prefer(p.nodesWith(nodes, path.Dir(b.Path), model.BindEmpty, model.BindFilled)...)
		}
	}
	prefer(p.preferred)
	return nodes[0]
}

// nodesOnLAN returns those of some nodes that are on a macvlan network, as far as any are.
func (f Finder) nodesOnLAN(nodes []model.NodeID, lan model.NetworkSpec) []model.NodeID {
	hasLink := func(id model.NodeID) bool {
		_, err := lan.LinkOn(f.state.Shared().Node(id).Description)
		return err == nil
	}
	isInSubnet := func(id model.NodeID) bool {
		link, _ := lan.LinkOn(f.state.Shared().Node(id).Description)
		return link.In(lan.LANSubnet().Subnet)
	}
	isReachable := func(id model.NodeID) bool { return !f.state.Shared().Node(id).Description.OutboundOnly }
	return narrowByPreference(nodes, hasLink, isInSubnet, isReachable)
}

func (p *bindPlanner) createOn(t *plannedTask, source string, nodes []model.NodeID) {
	for _, id := range nodes {
		p.Folders = append(p.Folders, model.BindSource{Node: id, Path: source})
		p.assume(model.BindSource{Node: id, Path: source, State: model.BindEmpty})
		// The folders above it come into being, too.
		for dir := path.Dir(source); p.bindSource(dir, id).State == model.BindMissing; dir = path.Dir(dir) {
			p.assume(model.BindSource{Node: id, Path: dir, State: model.BindFilled})
		}
	}
	if nodes != nil {
		p.note(Decision, t, source, "%s is created on %s as an empty folder", source, p.nodeNames(nodes))
	}
}

// assume puts a report into the draft.
func (p *bindPlanner) assume(s model.BindSource) {
	epoch := p.state.Shared().Node(s.Node).Epoch
	p.draft.Do(state.ReportBinds{Node: s.Node, Epoch: epoch, Reports: []model.BindReport{s.BindReport}})
}

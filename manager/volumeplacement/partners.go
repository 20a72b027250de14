package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// The partners of a task are the services whose specs share a volume or a network namespace with it. They matter before
// slots are placed, when only the specs tell who belongs together. This file finds the nodes that suit all partners,
// and the cases in which two services get separate volumes of one name instead.

// belongsToOtherService reports whether a copy is the separate volume of a service that cannot run beside the task.
func (vt volumeTask) belongsToOtherService(c *model.VolumeCopy, u model.VolumeUse) bool {
	n, exists := vt.state.Node(c.Node)
	if !exists || vt.allowsNodeOf(c) {
		return false
	}
	for o := range vt.state.Shared().ServicesByVolume(c.Name) {
		// Several replicas occupy only some of the nodes that their service allows. So a copy counts as theirs only
		// if a slot uses it.
		isGlobal := o.Spec.Mode.PerNode()
		hasSeveralReplicas := o.Spec.SpreadsVolumes() && !isGlobal
		isCopyUnused := !vt.state.Shared().HasSlot(c)
		if hasSeveralReplicas && isCopyUnused {
			continue
		}
		if o.Spec.Task.Placement.Matcher()(n) && vt.mayUseSeparateVolumes(o, u) {
			return true
		}
	}
	return false
}

// mayUseSeparateVolumes reports whether the task and another service may each have their own volume of one name. A
// reader exists to see the writer's data, so the two share a volume, unless the writer has a copy on each node.
func (vt volumeTask) mayUseSeparateVolumes(o *model.Service, u model.VolumeUse) bool {
	if o.ID == vt.Service {
		return false
	}
	otherWrites := mayWrite(o, u.Name)
	otherNeedsTasksData := u.Writes && !otherWrites
	taskNeedsOthersData := !u.Writes && !vt.mayReadOwnCopy(u.Name)
	needsSharedData := otherNeedsTasksData || taskNeedsOthersData
	if otherHasCopyOnEachNode := o.Spec.SpreadsVolumes(); otherHasCopyOnEachNode {
		// If it writes to them, there is no single copy that the task could share.
		return otherWrites || !needsSharedData
	}
	return !needsSharedData && !vt.canShareNodeWith(o)
}

// canShareNodeWith reports whether some node meets the constraints of both the task and a service.
func (vt volumeTask) canShareNodeWith(o *model.Service) bool {
	taskNodes := vt.nodesMatching(vt.allNodes(), vt.Spec)
	return vt.nodesMatching(taskNodes, o.Spec.Task) != nil
}

// mayReadOwnCopy reports whether a reader loses nothing by having its own copy of a volume: no service writes to the
// volume, no copy is outdated or lost, and if there is data, a node that the task allows has some.
func (vt volumeTask) mayReadOwnCopy(name string) bool {
	for s := range vt.state.Shared().ServicesByVolume(name) {
		if mayWrite(s, name) {
			return false
		}
	}
	data := filter(vt.state.Shared().Copies(name), mayHaveData)
	mayLackData := func(c *model.VolumeCopy) bool { return c.Outdated || c.Lost() }
	if slices.ContainsFunc(vt.state.Shared().Copies(name), mayLackData) { // so the copies may differ
		return false
	}
	return data == nil || slices.ContainsFunc(data, vt.allowsNodeOf)
}

func (f Finder) allNodes() (ids []model.NodeID) {
	for n := range f.state.Shared().Nodes() {
		ids = append(ids, n.ID)
	}
	return ids
}

// nodesSuiting returns those of nodes that meet a task's constraints. If some of them also have its devices, its LANs and
// the sources of its bind mounts, it returns only those. These only guide a choice, because they come and go, and that
// must not divide a volume.
func (f Finder) nodesSuiting(nodes []model.NodeID, t *model.Task) []model.NodeID {
	nodes = f.nodesMatching(nodes, t.Spec)
	if len(t.Spec.CDIDevices())+len(f.state.LANs(t.Networks))+len(binds.Watched(t.Spec)) == 0 {
		return nodes
	}
	b := f.Binds(t)
	lacksDevice := func(id model.NodeID) bool {
		n := f.state.Shared().Node(id)
		return !n.HasDevicesOf(t.Spec) || f.state.CheckLinks(t.Networks, t.Spec.Placement, n) != nil ||
			b.Check(id) != nil || b.NewFolders(id) != nil
	}
	if equipped := slices.DeleteFunc(slices.Clone(nodes), lacksDevice); len(equipped) > 0 {
		return equipped
	}
	return nodes
}

// nodesMatching returns those of nodes that meet a task's constraints and platforms.
func (f Finder) nodesMatching(nodes []model.NodeID, t model.TaskSpec) (out []model.NodeID) {
	if len(t.Placement.Constraints)+len(t.Placement.Platforms) == 0 {
		return nodes
	}
	matches := t.Placement.Matcher()
	for _, id := range nodes {
		if matches(*f.state.Shared().Node(id)) {
			out = append(out, id)
		}
	}
	return out
}

// findPartners returns the first slots of the task's partners and of their partners in turn, and the nodes that meet
// the constraints of them all. It skips a service with which no node would remain.
func (vt volumeTask) findPartners() (found []volumeTask, nodes []model.NodeID) {
	search := partnerSearch{start: vt, seen: map[model.ServiceID]bool{vt.Service: true}, queue: slices.Clone(vt.uses)}
	for _, peer := range vt.state.Shared().NetworkGroup(vt.service) {
		search.add(peer)
	}
	searchedVolumes := map[string]bool{}
	for len(search.queue) > 0 {
		u := search.queue[0]
		search.queue = search.queue[1:]
		hasCopyOnEachNode := !u.Follows // such a volume ties no services together
		if hasCopyOnEachNode || searchedVolumes[u.Name] {
			continue
		}
		searchedVolumes[u.Name] = true
		for o := range vt.state.Shared().ServicesByVolume(u.Name) {
			search.add(o)
		}
	}
	return search.found, search.nodes
}

// partnerSearch is the state of the breadth-first search in findPartners.
type partnerSearch struct {
	start volumeTask
	seen  map[model.ServiceID]bool
	queue []model.VolumeUse // the volumes whose other services have yet to be added
	found []volumeTask
	// nodes meet the constraints of start and of all in found. They are computed only once there is another service.
	nodes []model.NodeID
}

// add takes a service as a partner, followed by those that share its network namespace, and queues their volumes. It
// skips a service that has a volume on each of its nodes, or that can run on none of the remaining nodes.
func (search *partnerSearch) add(o *model.Service) {
	if search.seen[o.ID] || o.Spec.SpreadsVolumes() {
		return
	}
	search.seen[o.ID] = true
	vt := search.start
	if search.nodes == nil {
		search.nodes = vt.nodesMatching(vt.allNodes(), vt.Spec)
	}
	common := vt.nodesMatching(search.nodes, o.Spec.Task)
	if common == nil {
		return
	}
	partner := vt.Finder.volumeTaskOf(new(o.NextTask(1))) // the task of its first slot
	search.nodes = common
	search.found = append(search.found, partner)
	search.queue = append(search.queue, partner.uses...)
	for _, peer := range vt.state.Shared().NetworkGroup(o) {
		search.add(peer)
	}
}

// GroupNodes returns the nodes that suit a task and the services that share its volumes, and the names of those
// services. Both are empty if these do not restrict the task.
func (f Finder) GroupNodes(t *model.Task) (nodes []model.NodeID, services string) {
	partners, nodes := f.volumeTaskOf(t).findPartners()
	for _, m := range partners {
		// The task's own devices and LANs narrow the nodes before those of each partner.
		nodes = f.nodesSuiting(nodes, t)
		nodes = f.nodesSuiting(nodes, m.Task)
	}
	if partners == nil || len(nodes) == len(f.nodesMatching(f.allNodes(), t.Spec)) {
		return nil, ""
	}
	return nodes, slotNames(partners)
}

// locateByPartners locates a task whose volumes are all new. It must run on the node that has the other volumes of a
// partner. Failing that, it prefers the nodes of its partners' slots.
func (vt volumeTask) locateByPartners() (loc Home) {
	partners, nodes := vt.findPartners()
	for _, m := range partners {
		// The volumes that the partner shares with the task are new, so only its other volumes can have data.
		isAlsoTasksVolume := func(u model.VolumeUse) bool { return vt.hasTrackedVolume(u.Name) }
		m.uses = slices.DeleteFunc(m.uses, isAlsoTasksVolume)
		for _, s := range m.sources() {
			if s.dataCopy != nil && slices.Contains(nodes, s.dataCopy.Node) {
				return Home{Node: s.dataCopy.Node}
			}
		}
		if slices.Contains(nodes, m.slot.Node) {
			loc.Choices = append(loc.Choices, m.slot.Node)
		}
	}
	return loc
}

// UnheardOfPartners returns a node that has yet to report the source of a partner's bind mount, or "". Once the task's
// slot has been on a node, its partners no longer choose that.
func (f Finder) UnheardOfPartners(t *model.Task) model.NodeID {
	vt := f.volumeTaskOf(t)
	if vt.service == nil || vt.wasPlaced() || vt.Owner != "" {
		return ""
	}
	partners, _ := vt.findPartners()
	for _, m := range partners {
		if node := f.Binds(m.Task).Unheard; node != "" {
			return node
		}
	}
	return ""
}

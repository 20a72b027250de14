package scheduler

import (
	"errors"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// The data node of a slot is the node that has its volumes and bind mounts. Package volumeplacement finds it. If that
// node cannot take a task, a pinned task waits for it. Any other may fail over, and start elsewhere
// without the data. A user can allow the same for any slot by a release.

// placeByData handles a task with a slot and data: it assigns the task, or lets it wait. It returns false if it has
// done neither, and the caller must place the task like one without data.
func (p *planner) placeByData(t *model.Task) bool {
	if t.Slot == 0 || !t.Spec.HasData() {
		return false
	}
	location := p.finder.Of(t)
	mayLeaveData := location.Released && p.checkVolumeMoves(t, location.Node) == nil
	switch {
	case mayLeaveData: // a user has released the slot; it still prefers the nodes that have some of its data
		return p.placeAmong(t, append(location.Choices, location.Node)) || p.placeAwayFromData(t)
	case location.Unheard != "": // a node that has not reported its volumes may have the data
		p.recordReason(t, p.awaitedVolumeListError(location.Unheard))
	case location.Undecided != "": // a user must choose among several nodes
		p.recordReason(t, p.waitError(t, location, nil))
	case location.Node == "": // no data ties it to a node yet
		return p.placeWithNewVolumes(t, location.Choices)
	default:
		return p.placeOnDataNode(t, location)
	}
	return true
}

// checkVolumeMoves returns an error if `swarmnet volume move` is copying one of a task's volumes from or to a node.
func (p *planner) checkVolumeMoves(t *model.Task, node model.NodeID) error {
	return p.draft.View().CheckMoves(*t, model.Node{ID: node})
}

// awaitedVolumeListError returns the reason for a task that waits for a node's first report. CausePassing marks a wait
// that ends by itself.
func (p *planner) awaitedVolumeListError(node model.NodeID) error {
	return model.CausePassing.Errorf("waiting for the list of volumes of node %s", p.finder.Name(node))
}

// oneOf returns a filter that accepts only the given nodes. If nodes is nil, it accepts all.
func (p *planner) oneOf(nodes []model.NodeID) func(int) bool {
	return func(i int) bool { return nodes == nil || slices.Contains(nodes, p.nodes[i].ID) }
}

// placeAmong assigns a task to the best of some nodes, and reports whether it has. It skips the nodes on which such
// tasks have recently failed (failureRank).
func (p *planner) placeAmong(t *model.Task, nodes []model.NodeID) bool {
	return len(nodes) > 0 && p.placeWhere(t, func(i int) bool {
		return slices.Contains(nodes, p.nodes[i].ID) && p.specGroupOf(t).failureRank[i] == 0
	})
}

// placeWithNewVolumes is placeByData for a task with new volumes. Its node must suit all services that share them.
// Among such nodes, it prefers those in choices.
func (p *planner) placeWithNewVolumes(t *model.Task, choices []model.NodeID) bool {
	// Those services are its partners. partnerNodes is nil if they restrict nothing.
	partnerNodes, services := p.finder.GroupNodes(t)
	if partnerNodes == nil {
		return p.placeAmong(t, choices)
	}
	choices = slices.DeleteFunc(choices, func(id model.NodeID) bool { return !slices.Contains(partnerNodes, id) })
	if !p.placeAmong(t, choices) && !p.placeWhere(t, p.oneOf(partnerNodes)) {
		const text = "no suitable node (it shares volumes with %s, " +
			"and no node that meets all their constraints can take it)"
		p.recordReason(t, model.CauseNoNode.Errorf(text, services))
	}
	return true
}

// placeAwayFromData assigns a task that leaves its data behind. It prefers a node that suits the services that share
// its volumes, and then one without an old copy of them. It reports whether it has found a node.
func (p *planner) placeAwayFromData(t *model.Task) bool {
	partnerNodes, _ := p.finder.GroupNodes(t)
	suitsPartners := p.oneOf(partnerNodes)
	withOldData := p.finder.WithData(t)
	hasNoOldData := func(i int) bool { return !slices.Contains(withOldData, p.nodes[i].ID) }
	both := func(i int) bool { return suitsPartners(i) && hasNoOldData(i) }
	return p.placeWhere(t, both) || p.placeWhere(t, suitsPartners) || p.placeWhere(t, hasNoOldData)
}

// placeOnDataNode is placeByData for a task whose data is on one node. If that node cannot take the task, the task
// waits or fails over.
func (p *planner) placeOnDataNode(t *model.Task, location volumeplacement.Home) bool {
	g := p.specGroupOf(t)
	i, exists := p.nodeNumbers[location.Node]
	n := &model.Node{ID: location.Node} // stands for a removed node
	if exists {
		n = p.nodes[i]
	}
	if why := p.draft.View().CheckMoves(*t, *n); why != nil { // one of its volumes is being moved
		p.recordReason(t, why)
		return true
	}
	temporary, why := p.checkDataNode(t, g, n)
	// A temporary obstacle gives a plain "waiting". But a pinned task whose node is disconnected gets advice, below.
	waitsBriefly := temporary && (n.Status.State == model.NodeReady || !p.finder.Pinned(t))
	switch {
	case why == nil:
		p.assignAndCount(g, t, i)
	case waitsBriefly:
		p.recordReason(t, fmt.Errorf("waiting for node %s: %w", n.Name(), why))
	case !p.finder.FailsOver(t):
		// It is pinned, or shares its volumes with a pinned slot.
		p.recordReason(t, p.waitError(t, location, why))
	case lacksRoom(why) && p.wouldDisplaceOthers(t, n.ID):
		p.recordReason(t, fmt.Errorf("waiting for node %s, where other tasks use its volumes: %w", n.Name(), why))
	default:
		// It fails over. Without local volumes, it has no old copies to avoid, and is placed like any other task.
		return t.Spec.LocalVolumes() != nil && p.placeAwayFromData(t)
	}
	return true
}

// checkDataNode returns the reason why a task cannot start on its data node n, or nil. temporary is set if the reason
// may soon go away by itself.
func (p *planner) checkDataNode(t *model.Task, g *specGroup, n *model.Node) (temporary bool, why error) {
	i, exists := p.nodeNumbers[n.ID]
	switch {
	case !exists:
		return false, errors.New("it was removed")
	case n.Original != nil && n.Status.State == model.NodeReady: // another machine had this identity before
		return false, state.ErrSuspectedClone
	case !slices.Contains(g.matchingNodes, i):
		return false, model.CauseConstraints.Errorf("it does not meet the constraints")
	}
	why = p.checkFit(t, i)
	// Missing data stays missing, even if the node reconnects or an old task ends.
	lacksData := slices.Contains([]model.CauseCode{model.CauseVolumeLost, model.CauseBindLacking, model.CauseUnmounted},
		model.CauseOf(why).Code)
	temporary = p.mayFitSoon(t, n) && !lacksData
	return temporary, why
}

// lacksRoom reports whether a node refuses a task for lack of CPU or memory, for MaxPerNode, or for a host port.
func lacksRoom(why error) bool {
	return slices.Contains([]model.CauseCode{
		model.CauseNoCPU, model.CauseNoMemory, model.CauseMaxPerNode, model.CauseHostPort,
	}, model.CauseOf(why).Code)
}

// wouldDisplaceOthers reports whether a task would stop the tasks of other slots by starting elsewhere. Its start makes
// the new node's copies of its volumes the current ones, and the tasks that share them must follow. If they do not all
// fit on one node, those tasks would take the volumes back, without end.
func (p *planner) wouldDisplaceOthers(t *model.Task, dataNode model.NodeID) bool {
	to := p.bestNode(t, p.specGroupOf(t), anyNode)
	if to == noNode {
		return false
	}
	var takenVolumes []string
	for _, choice := range p.finder.Decide(t, p.nodes[to].ID).Volumes {
		// In the same branch, the new copy replaces the one on the data node. In another, it is a separate volume.
		if oldCopy, _ := p.draft.View().Volume(choice.Name, dataNode); oldCopy.Branch == choice.Branch {
			takenVolumes = append(takenVolumes, choice.Name)
		}
	}
	return slices.ContainsFunc(p.draft.View().TasksOnVolumes(dataNode, takenVolumes), func(o model.Task) bool {
		return o.Wanted() && o.ShortName() != t.ShortName() // the tasks of one slot have the same short name
	})
}

// mayFitSoon reports whether a node may soon take a task without a user's help. That is so if it is only disconnected,
// or if a task of the same slot still holds ports or resources there.
func (p *planner) mayFitSoon(t *model.Task, n *model.Node) bool {
	switch {
	case n.Spec.Availability != model.AvailabilityActive || n.Status.Stopping == model.StopsHost:
		return false
	case n.Status.State != model.NodeReady:
		return n.Status.State == model.NodeDisconnected
	}
	for o := range p.view.TasksBeside(t) {
		if o.Node == n.ID && !o.Status.State.Terminal() {
			return true
		}
	}
	return false
}

// checkFitAwayFromData is checkFit for a node that is not the slot's data node. Pinned slots with data there count
// against MaxPerNode, even without a task. Otherwise this task would start on their data, because replicas on one node
// share the volumes of one name.
func (p *planner) checkFitAwayFromData(t *model.Task, g *specGroup, node int) error {
	if why := p.checkFit(t, node); why != nil {
		return why
	}
	return p.checkPinnedSlots(t, g, node)
}

func (p *planner) checkPinnedSlots(t *model.Task, g *specGroup, node int) error {
	if limit := t.Spec.Placement.MaxPerNode; limit > 0 && g.pinnedSlots[p.nodes[node].ID] >= limit {
		return model.CauseMaxPerNode.Errorf("it has the data of as many slots as one node may have")
	}
	return nil
}

package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// An owner and its sidecars are a network group. The owner gets a node that suits the whole group. Its sidecars then
// follow it, and check their own data again.
//
// A task's data node is the node that has its data. The task leaves it only if its spec lets it fail over, or if a user
// has released it (datanode.go).

// member is a task of a network group: the owner, or one of its sidecars.
type member struct {
	*model.Task
	meetsConstraints func(model.Node) bool
	location         volumeplacement.Home // where its data is; zero if it has none
	tiedToData       bool                 // it may only start on location.Node
	waitReason       error                // why it may not start on any node, or nil
}

// isOwnerOrSidecar reports whether a task is a sidecar's, or has sidecars.
func isOwnerOrSidecar(view state.Shared, t *model.Task) bool {
	return t.Owner != "" || view.Sidecars(view.Service(t.Service)) != nil
}

// SidecarHasData reports whether one of a service's sidecars has data.
func SidecarHasData(view state.Shared, id model.ServiceID) bool {
	hasData := func(v *model.Service) bool { return v.Spec.Task.HasData() }
	return slices.ContainsFunc(view.Sidecars(view.Service(id)), hasData)
}

// membersOf returns a task, followed by the next tasks of its sidecars.
func (p *planner) membersOf(owner *model.Task) []member {
	all := []member{p.newMember(owner)}
	for _, v := range p.view.Sidecars(p.view.Service(owner.Service)) {
		t := v.NextTask(owner.Slot)
		t.Desired = owner.Desired
		all = append(all, p.newMember(&t))
	}
	return all
}

// newMember finds out whether a task's data lets it start, and where.
func (p *planner) newMember(t *model.Task) member {
	m := member{Task: t, meetsConstraints: t.Spec.Placement.Matcher()}
	if t.Slot == 0 || !t.Spec.HasData() {
		return m
	}
	location := p.finder.Of(t)
	m.location = location
	m.waitReason = p.checkVolumeMoves(t, location.Node)
	switch {
	case m.waitReason != nil || location.Released: // it waits for a move, or a user has let it leave its data
	case location.Unheard != "": // a node that has not reported its volumes may have the data
		m.waitReason = p.awaitedVolumeListError(location.Unheard)
	case location.Undecided != "": // a user must choose among several nodes
		m.waitReason = p.waitError(t, location, nil)
	case location.Node != "":
		m.tiedToData = !p.finder.FailsOver(t) || p.isDataNodeUsable(m)
	}
	return m
}

// isDataNodeUsable reports whether a member that may fail over should stay on its data node.
//
// A lack of room is no reason to leave. Its volumes would move with it, and the tasks that share them would have to
// follow. If those did not fit there, they would fail over in turn, without end.
func (p *planner) isDataNodeUsable(m member) bool {
	i, exists := p.nodeNumbers[m.location.Node]
	if !exists || !m.meetsConstraints(*p.nodes[i]) {
		return false
	}
	excludes := func(v *model.Service) bool { return !v.Spec.Task.Placement.Matcher()(*p.nodes[i]) }
	// A member whose data is only in bind mounts or on a server also leaves if another member's constraints exclude the
	// node.
	if m.Spec.LocalVolumes() == nil && slices.ContainsFunc(p.view.NetworkGroup(p.view.Service(m.Service)), excludes) {
		return false
	}
	why := p.checkFit(m.Task, i)
	return why == nil || lacksRoom(why) || p.mayFitSoon(m.Task, p.nodes[i])
}

// checkFitForAll returns the reason why a node cannot take some members together. It ignores where their data is.
func (p *planner) checkFitForAll(all []member, node int) error {
	var tasks []*model.Task
	for i, m := range all {
		if !m.meetsConstraints(*p.nodes[node]) {
			return model.CauseConstraints.Errorf("it does not meet the constraints of %s", m.ServiceName)
		}
		isSidecar := i > 0
		switch why := p.checkFit(m.Task, node); {
		case why != nil && isSidecar:
			return fmt.Errorf("for sidecar %s, %w", m.ServiceName, why)
		case why != nil:
			return why
		}
		tasks = append(tasks, m.Task)
	}
	return p.checkRoom(node, tasks...)
}

// suitsSidecars returns a filter for the nodes that can take a task together with its sidecars, if it has any.
func (p *planner) suitsSidecars(t *model.Task) func(int) bool {
	if !isOwnerOrSidecar(p.view, t) {
		return anyNode
	}
	all := p.membersOf(t)
	return func(node int) bool { return p.checkFitForAll(all, node) == nil && p.keepsData(all, p.nodes[node].ID) }
}

// keepsData reports whether all members would have their data on a node, or were released from it.
func (p *planner) keepsData(all []member, node model.NodeID) bool {
	var carried []string // ids of the slots that released members take along
	for _, m := range all {
		if m.location.Released {
			carried = append(carried, p.finder.Decide(m.Task, node).Carried...)
		}
	}
	return !slices.ContainsFunc(all, func(m member) bool {
		stays := m.tiedToData && !slices.Contains(carried, model.SlotID(m.Service, m.Slot))
		staysElsewhere := stays && m.location.Node != node
		return m.waitReason != nil || staysElsewhere
	})
}

// nodeForGroup returns the best node for an owner and its sidecars, or noNode. all has the owner first.
func (p *planner) nodeForGroup(all []member) int {
	owner := all[0].Task
	g := p.specGroupOf(owner)
	suits := p.suitsSidecars(owner)
	nodes := slices.DeleteFunc(slices.Clone(g.matchingNodes), func(i int) bool {
		// checkFitAwayFromData counts the slots with data on a node against MaxPerNode. On the owner's data node it
		// would count the owner itself, so it is skipped there.
		isDataNode := p.nodes[i].ID == all[0].location.Node
		return !suits(i) || (!isDataNode && p.checkFitAwayFromData(owner, g, i) != nil)
	})
	// Each preference narrows the nodes, unless that would leave none. So the earlier ones weigh more.
	drop := func(isWorse func(node int) bool) {
		if left := slices.DeleteFunc(slices.Clone(nodes), isWorse); len(left) > 0 {
			nodes = left
		}
	}
	prefer := func(ids ...model.NodeID) { drop(func(i int) bool { return !slices.Contains(ids, p.nodes[i].ID) }) }
	avoid := func(ids ...model.NodeID) { drop(func(i int) bool { return slices.Contains(ids, p.nodes[i].ID) }) }
	withData := slices.DeleteFunc(slices.Clone(all), func(m member) bool { return !m.Spec.HasData() })
	for _, m := range withData {
		partnerNodes, _ := p.finder.GroupNodes(m.Task) // these suit the other services that share its volumes
		prefer(m.location.Node)
		prefer(partnerNodes...)
		prefer(m.location.Choices...) // these have copies of its volumes
	}
	for _, m := range withData {
		// A member that leaves its data should not start on an old copy, so all nodes with any copy are avoided. If it
		// stays, its data node is the only one left, and avoid changes nothing.
		if m.location.Released || m.location.Node != "" {
			avoid(p.finder.WithData(m.Task)...)
		}
	}
	best := noNode
	for _, i := range nodes {
		if best == noNode || p.suitsBetter(owner, g, i, best) {
			best = i
		}
	}
	return best
}

// NodeForGroup returns the node that a new task with sidecars would get, or "". The draft is not changed.
func NodeForGroup(d *state.Draft, t *model.Task) model.NodeID {
	p := newPlanner(d)
	if i := p.nodeForGroup(p.membersOf(t)); i != noNode {
		return p.nodes[i].ID
	}
	return ""
}

// placeOwner assigns a task with a slot and sidecars, or lets it wait.
func (p *planner) placeOwner(t *model.Task) {
	all := p.membersOf(t)
	node := p.nodeForGroup(all)
	if node == noNode {
		p.placeWithoutSidecars(all)
		return
	}
	for _, m := range all[1:] {
		// The release of a sidecar may take the owner's volumes along. That is recorded first, so that the owner's data
		// node is this node when the owner is assigned.
		if m.location.Released {
			p.recordCurrentCopies(m.Task, p.nodes[node].ID)
		}
	}
	if !p.assignAndCount(p.specGroupOf(t), t, node) {
		return
	}
	for _, m := range all[1:] {
		p.roomSetAside[node] = addResources(p.roomSetAside[node], m.Spec.Resources.Reservations)
	}
}

// placeWithoutSidecars handles an owner if no node suits its whole group. If its own data ties it to a node anyway, it
// starts there without the sidecars that do not fit. Otherwise it waits.
func (p *planner) placeWithoutSidecars(all []member) {
	owner := all[0]
	slot, _ := p.draft.View().Slot(owner.Service, owner.Slot)
	dataNode, exists := p.nodeNumbers[owner.location.Node]
	// slot.Used means that the node may have data of the slot, and is not merely reserved for it.
	if owner.tiedToData && slot.Used && exists && p.checkFitForAll(all[:1], dataNode) == nil {
		p.assignAndCount(p.specGroupOf(owner.Task), owner.Task, dataNode)
		return
	}
	p.recordReason(owner.Task, p.noNodeForGroupReason(all))
}

// noNodeForGroupReason explains why no node can take an owner with its sidecars.
func (p *planner) noNodeForGroupReason(all []member) error {
	var lastTied *member // the last member so far that its data ties to a node
	for _, m := range all {
		dataNode, exists := p.nodeNumbers[m.location.Node]
		switch {
		case m.waitReason != nil:
			return m.waitReason
		case !m.tiedToData:
			continue
		case !exists:
			return p.waitError(m.Task, m.location, errors.New("it was removed"))
		case model.CauseOf(p.checkFit(m.Task, dataNode)).Code == model.CauseVolumeLost: // this has advice of its own
			return p.waitError(m.Task, m.location, p.checkFit(m.Task, dataNode))
		case lastTied != nil && lastTied.location.Node != m.location.Node: // the data of two members is on different nodes
			return p.apartError(m.Task, m.location, lastTied.SlotName(), lastTied.location.Node)
		}
		switch why := p.checkFitForAll(all, dataNode); {
		case why == nil:
			lastTied = &m
		case lacksRoom(why) && p.mayFitSoon(m.Task, p.nodes[dataNode]):
			return fmt.Errorf("waiting for node %s: %w", p.nodes[dataNode].Name(), why)
		case model.CauseOf(why).Code == model.CauseConstraints && m.meetsConstraints(*p.nodes[dataNode]):
			// The node fails the constraints of another member. The cause is stripped, because waitError would replace the
			// message that names that member.
			return p.waitError(m.Task, m.location, errors.New(why.Error()))
		default:
			return p.waitError(m.Task, m.location, why)
		}
	}
	owner := all[0].Task
	g := p.specGroupOf(owner)
	return p.noNodeReasonBy(owner, g, func(i int) error {
		return cmp.Or(p.checkFitAwayFromData(owner, g, i), p.checkFitForAll(all, i))
	})
}

// placeSidecar assigns a task to the node of its owner, or lets it wait.
func (p *planner) placeSidecar(t *model.Task) {
	owner := p.view.Task(t.Owner)
	if owner == nil || !owner.Wanted() {
		return // the orchestrator stops it
	}
	node, exists := p.nodeNumbers[owner.Node]
	if !exists || owner.Status.State < model.TaskAssigned {
		p.recordReason(t, awaitedOwnerError(t, owner))
		return
	}
	p.placeBeside(t, owner, node)
}

// placeBeside is placeSidecar for an owner that has a node.
func (p *planner) placeBeside(t, owner *model.Task, node int) {
	m := p.newMember(t)
	why := p.checkFitForAll([]member{m}, node)
	awaitsPredecessor := lacksRoom(why) && p.isPredecessorStopping(t)
	switch {
	case m.waitReason != nil:
		p.recordReason(t, m.waitReason)
	case m.tiedToData && m.location.Node != owner.Node:
		p.recordReason(t, p.apartError(t, m.location, owner.SlotName(), owner.Node))
	case why == nil:
		p.assign(t, node)
	case p.nodes[node].Status.State == model.NodeDisconnected || awaitsPredecessor:
		// CausePassing marks a wait that ends by itself.
		p.recordReason(t, model.CausePassing.Errorf("waiting for node %s: %v", p.nodes[node].Name(), why))
	default:
		why = fmt.Errorf("it shares the network of %s on node %s: %w", owner.ShortName(), p.nodes[node].Name(), why)
		p.recordReason(t, p.withLossAdvice(t, why, owner.Node))
	}
}

// isPredecessorStopping reports whether a task of t's slot has been told to stop, and has not ended yet.
func (p *planner) isPredecessorStopping(t *model.Task) bool {
	for o := range p.view.TasksBeside(t) {
		if o.Desired > model.DesireRunning && !o.Status.State.Terminal() {
			return true
		}
	}
	return false
}

// awaitedOwnerError returns the reason for a sidecar whose owner has no node. If the owner is held up, so that only a
// node or a user can help, the reason includes the owner's own.
func awaitedOwnerError(t, owner *model.Task) error {
	switch why := owner.Status.Why(); {
	case !owner.Status.HeldUp(): // the owner only needs time
		return model.CausePassing.Errorf("waiting for %s, whose network it shares", owner.ShortName())
	case why.SlotWaits() && why.Subject == t.SlotName(): // the owner waits for the data of this very sidecar
		return why.Errorf("%s", owner.Status.Message)
	}
	return model.CauseOwner.Errorf("it shares the network of %s: %s", owner.ShortName(), owner.Status.Message)
}

// Misplaced reports whether a sidecar's task cannot run on node, the node of its owner. It is false for a task with an
// outdated spec, which says nothing about the node that the present spec needs.
func Misplaced(d *state.Draft, t *model.Task, node model.NodeID) bool {
	p := newPlanner(d)
	if !reflect.DeepEqual(t.Spec, p.view.Service(t.Service).Spec.Task) {
		return false
	}
	alone := []member{p.newMember(t)}
	return p.checkFitForAll(alone, p.nodeNumbers[node]) != nil || !p.keepsData(alone, node)
}

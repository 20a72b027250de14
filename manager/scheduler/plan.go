package scheduler

import (
	"errors"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// Run assigns nodes to pending tasks. Its commands go into a draft, a scratch copy of the state. If it cannot place a
// task, it records the reason in the task and tries again after the next change.
func Run(d *state.Draft) { Follow(agenda.Everything(d)) }

// Follow is like Run, but evaluates only the services that are due in the work queue a. A service is due if something
// has changed that its last evaluation depended on.
func Follow(a *agenda.Agenda) {
	d, pass := a.Draft(), a.Pass(agenda.Schedule, nil) // nil: scheduling waits for no acknowledgements
	defer pass.End()
	todo := pendingTasks(d, pass)
	mayTakeRoomOrVolumes := func(t *model.Task) bool {
		return agenda.TakesRoom(t) || t.Spec.HasData() || isOwnerOrSidecar(d.View().Shared(), t)
	}
	if slices.ContainsFunc(todo, mayTakeRoomOrVolumes) {
		// These tasks may take room (reservations and host ports) or volumes. Tasks of other services that fit nowhere
		// may then need a new reason. Expect makes those services due in this pass, so the list is read again.
		pass.Expect(agenda.Room)
		pass.Expect(agenda.Volumes)
		todo = pendingTasks(d, pass)
	}
	if len(todo) == 0 {
		return
	}
	p := newPlanner(d)
	// Tasks that have only one possible node go first, so that others do not take its room.
	var remaining []*model.Task
	for _, t := range todo {
		handled := false
		// Look evaluates a service, and remembers in w what must change for it to be due again.
		pass.Look(t.Service, func(w *agenda.Wait) {
			p.watchInputs(w, t)
			// A placement is one step, so that no volume is decided for a task that then gets no node.
			d.Step(func() { handled = p.holdForOtherWriter(t) || p.holdForBindReports(t) || p.placeIfTied(t) })
		})
		if !handled {
			remaining = append(remaining, t)
		}
	}
	for _, t := range remaining {
		if !d.Full() { // the rest is left to the next plan
			// The first loop has already recorded what this task depends on.
			pass.Look(t.Service, func(*agenda.Wait) {
				d.Step(func() { p.place(t) })
			})
		}
	}
}

// watchInputs asks for another evaluation of a task's service when something changes that decides the task's node.
func (p *planner) watchInputs(w *agenda.Wait, t *model.Task) {
	w.On(agenda.Nodes, agenda.Logins)
	if agenda.TakesRoom(t) {
		w.On(agenda.Room)
	}
	if binds.Watched(t.Spec) != nil {
		w.On(agenda.Volumes)
	}
	if t.Spec.HasData() || isOwnerOrSidecar(p.view, t) { // it may get advice, whose trial places other slots, too
		w.On(agenda.Room, agenda.Volumes, agenda.Networks, agenda.DataTasks)
	}
	if waitsFor(t, lastWritesOfSharer) {
		w.On(agenda.Tasks)
	}
}

// placeIfTied handles a task that its owner or its data ties to a node: it assigns the task, or lets it wait. It
// returns false for other tasks.
func (p *planner) placeIfTied(t *model.Task) bool {
	switch {
	case t.Owner != "": // a sidecar goes to the node of its owner
		p.placeSidecar(t)
	case t.Slot == 0 || !isOwnerOrSidecar(p.view, t): // it is global, or is no owner: only its own data counts
		return p.placeByData(t)
	case t.Spec.HasData() || SidecarHasData(p.view, t.Service): // an owner is also tied by the data of its sidecars
		p.placeOwner(t)
	default:
		return false
	}
	return true
}

// pendingTasks returns the tasks that need a node, of the services that the pass evaluates.
func pendingTasks(d *state.Draft, pass *agenda.Pass) (todo []*model.Task) {
	if pass.Idle() { // no service is due
		return nil
	}
	view := d.View().Shared()
	for id, service := range view.Waiting(model.TaskPending) {
		if !pass.Wants(service) {
			continue
		}
		if t := view.Task(id); t.Desired <= model.DesireRunning { // it has not been told to stop
			todo = append(todo, t)
		}
	}
	return todo
}

func newPlanner(d *state.Draft) *planner {
	p := &planner{
		draft: d, view: d.View().Shared(), finder: volumeplacement.In(d.View()), specGroups: map[specGroupKey]*specGroup{},
	}
	p.nodes = slices.AppendSeq(make([]*model.Node, 0, d.View().NodeCount()), p.view.Nodes())
	p.nodeNumbers, p.usage = numberNodes(p.nodes), make([]state.Usage, len(p.nodes))
	p.roomSetAside = make([]model.Resources, len(p.nodes))
	for i, n := range p.nodes {
		p.usage[i] = d.View().Usage(n.ID)
	}
	return p
}

// planner holds the state of one scheduling pass. It identifies a node by its number, which is its index in nodes. Each
// task is compared with each node, so that must be cheap.
type planner struct {
	draft       *state.Draft // takes the commands, and shows the state with their effects
	view        state.Shared // reads that state without copies
	finder      volumeplacement.Finder
	nodes       []*model.Node
	nodeNumbers map[model.NodeID]int
	usage       []state.Usage
	specGroups  map[specGroupKey]*specGroup
	binds       bindsCache
	// roomSetAside has, by node, the reservations of tasks that are not assigned yet, but will be. These are the sidecars
	// of the owners that this pass has assigned or, in PlanBinds, the tasks of new services.
	roomSetAside []model.Resources
	// standIns is nil except in a trial. It then gets the outcome of each slot, by id, and no task is written.
	standIns map[string]placement
}

const noNode = -1

// specGroupKey identifies tasks that fit the same nodes: those of one service with the same spec version.
type specGroupKey struct {
	service model.ServiceID
	version uint64
}

// specGroup has what the tasks with one specGroupKey share. rank, failureRank and outgoingTasks are indexed by node
// number.
type specGroup struct {
	matchingNodes []int // nodes that meet the constraints
	load          Load
	// outgoingTasks counts the service's tasks on each node that are being replaced. They do not count as load, but keep
	// their reservations.
	outgoingTasks []int
	// pinnedSlots counts the slots whose data a node has, also those that have no task there now. It is nil unless the
	// tasks are pinned, which means that they wait for the node with their data.
	pinnedSlots map[model.NodeID]uint32
	// failureRank is the rank of each node by the recent failures of such tasks on it.
	failureRank []int
	// rank puts nodes with failed tasks or severe conditions behind the others, whatever their load. Lower is better. A
	// condition is a fault that a node reports of itself, such as a full disk.
	rank      []int
	noNodeErr error // the reason why the last task could not be placed; it still holds for the others
}

// specGroupOf returns the group of a task. It computes each group once in a pass.
func (p *planner) specGroupOf(t *model.Task) *specGroup {
	k := specGroupKey{t.Service, t.SpecVersion}
	if g := p.specGroups[k]; g != nil {
		return g
	}
	g := &specGroup{load: newLoad(t.Spec.Placement, p.nodes, p.nodeNumbers), matchingNodes: make([]int, 0, len(p.nodes))}
	p.specGroups[k] = g
	matches := p.matcherFor(t)
	for i, n := range p.nodes {
		if matches == nil || matches(*n) {
			g.matchingNodes = append(g.matchingNodes, i)
		}
	}
	// The load and the failures only choose among the nodes that fit. A trial ignores them, so that it does not cost
	// more in a larger service.
	var tasks []*model.Task
	if !p.isTrial() {
		tasks = slices.Collect(p.view.TasksByService(t.Service))
	}
	g.outgoingTasks = make([]int, len(p.nodes))
	g.failureRank = make([]int, len(p.nodes))
	for id, weight := range failureWeights(tasks, t.SpecVersion, p.draft.Now()) {
		if i, ok := p.nodeNumbers[id]; ok {
			g.failureRank[i] = weight / weightPerRank
		}
	}
	g.rank = p.rankNodes(p.view.Service(t.Service), g.failureRank)
	countsSlots := !p.isTrial() || t.Spec.Placement.MaxPerNode > 0
	if t.Spec.Pinned() && countsSlots { // the slots are the load, because each will return to its node
		g.pinnedSlots = map[model.NodeID]uint32{}
		for sl := range p.draft.View().Slots(t.Service) {
			g.pinnedSlots[sl.Node]++
			g.load.Add(sl.Node, 1)
		}
		return g
	}
	for i, o := range tasks {
		node, placed := p.nodeNumbers[o.Node]
		switch {
		case !placed || !p.isLive(o):
		case p.isBeingReplaced(o, tasks[i+1:]):
			g.outgoingTasks[node]++
		default:
			g.load.Add(o.Node, 1)
		}
	}
	return g
}

// isLive reports whether a task runs or is about to, as far as the managers know.
func (p *planner) isLive(t *model.Task) bool { return t.Wanted() && !p.view.Lost(t) }

// isBeingReplaced reports whether a later task of t's slot replaces it, start-first or stop-first. later has the tasks
// that follow t in the service's list, which is sorted by slot and then by age.
func (p *planner) isBeingReplaced(t *model.Task, later []*model.Task) bool {
	for _, o := range later {
		if o.Slot != t.Slot || o.Slot == 0 {
			break
		}
		if p.isLive(o) {
			return true
		}
	}
	return false
}

// place assigns a task to the zone and node with the fewest tasks of the same service. Among several, it takes the
// node with the fewest tasks in total. Before that, it avoids faulty nodes: see isBetter.
func (p *planner) place(t *model.Task) {
	if p.holdForOtherWriter(t) { // the other writer may have been placed in this pass
		return
	}
	if t.Node != "" { // a task of a global service is created for its node
		p.placeGlobal(t, t.Node)
		return
	}
	if isOwnerOrSidecar(p.view, t) {
		p.placeOwner(t)
		return
	}
	g := p.specGroupOf(t)
	if p.placeByData(t) { // an earlier task of this pass may have given it a data node
		return
	}
	if g.noNodeErr == nil || binds.Watched(t.Spec) != nil { // bind mounts may need another node in each slot
		if p.placeWhere(t, anyNode) {
			return
		}
		g.noNodeErr = p.noNodeReason(t, g)
	}
	p.recordReason(t, g.noNodeErr)
}

func anyNode(int) bool { return true }

// placeWhere assigns a task to the best node that accept allows, and reports whether it has.
func (p *planner) placeWhere(t *model.Task, accept func(node int) bool) bool {
	g := p.specGroupOf(t)
	i := p.bestNode(t, g, accept)
	return i != noNode && p.assignAndCount(g, t, i)
}

// assignAndCount assigns a task, and adds it to the load of its group. A pinned slot whose data is on that node has
// been counted already. It also returns true if the task waits for the end of its predecessor instead.
func (p *planner) assignAndCount(g *specGroup, t *model.Task, node int) bool {
	id, alreadyCounted := p.nodes[node].ID, false
	if p.holdForLastWrites(t, id) {
		return true
	}
	if g.pinnedSlots != nil {
		slot, _ := p.draft.View().Slot(t.Service, t.Slot)
		alreadyCounted = slot.Node == id
	}
	if !p.assign(t, node) {
		return false
	}
	if !alreadyCounted {
		g.load.Add(id, 1)
		if g.pinnedSlots != nil {
			g.pinnedSlots[id]++
		}
	}
	return true
}

// recordReason records why a task has no node. A wait for data gets its advice here.
func (p *planner) recordReason(t *model.Task, why error) {
	if p.isTrial() {
		p.standIns[slotIDOf(t)] = placement{why: why}
		return
	}
	if w, ok := errors.AsType[*dataWait](why); ok {
		why = p.withAdvice(w)
	}
	if t.Status.Message != why.Error() {
		p.draft.Do(state.SetTaskMessage{Task: t.ID, Message: why.Error(), Cause: model.CauseOf(why)})
	}
}

// bestNode returns the best node that can take a task and that accept allows, or noNode. It is for a task that no data
// ties to a node.
func (p *planner) bestNode(t *model.Task, g *specGroup, accept func(node int) bool) int {
	best := noNode
	for _, i := range g.matchingNodes {
		if (best == noNode || p.suitsBetter(t, g, i, best)) && accept(i) && p.checkFitAwayFromData(t, g, i) == nil {
			best = i
		}
	}
	return best
}

func (p *planner) assign(t *model.Task, node int) bool {
	id := p.nodes[node].ID
	newFolders := p.bindsOf(t).NewFolders(id)
	if t.Spec.HasData() {
		p.recordCurrentCopies(t, id)
	}
	if p.isTrial() {
		p.assignStandIn(t, node)
		return true
	}
	if p.draft.Do(state.AssignTask{Task: t.ID, Node: id, NewFolders: newFolders}).Err != nil {
		return false
	}
	p.usage[node] = p.draft.View().Usage(id)
	return true
}

// recordCurrentCopies makes the copies on a node the current ones of a task's volumes.
func (p *planner) recordCurrentCopies(t *model.Task, node model.NodeID) {
	if decision := p.finder.Decide(t, node); decision.Volumes != nil {
		p.draft.Do(decision)
	}
}

// isBetter reports whether node a suits the tasks of a group better than node b. A node is impaired if it has a mild
// condition, such as low disk space. Among equal ranks it loses to a healthy node, unless only that one has a replica
// already.
func (p *planner) isBetter(g *specGroup, a, b int) bool {
	switch aImpaired, bImpaired := p.hasMildCondition(a), p.hasMildCondition(b); {
	case aImpaired == bImpaired || g.rank[a] != g.rank[b]: // a mild condition counts only among equal ranks
		return p.hasLowerRankOrLoad(g, a, b)
	case aImpaired:
		return g.chooseImpairedOrHealthy(a, b) == a
	}
	return g.chooseImpairedOrHealthy(b, a) == a
}

// hasLowerRankOrLoad reports whether node a comes before node b: by rank, then by the service's tasks in the zone and
// on the node, then by all tasks on the node, and last by Node.Index.
func (p *planner) hasLowerRankOrLoad(g *specGroup, a, b int) bool {
	if x, y := g.rank[a], g.rank[b]; x != y {
		return x < y
	}
	if c := g.load.compare(a, b); c != 0 {
		return c < 0
	}
	if x, y := p.usage[a].Tasks-g.outgoingTasks[a], p.usage[b].Tasks-g.outgoingTasks[b]; x != y {
		return x < y
	}
	return p.nodes[a].Index < p.nodes[b].Index
}

// placeGlobal assigns a task of a global service to its node.
func (p *planner) placeGlobal(t *model.Task, id model.NodeID) {
	i, ok := p.nodeNumbers[id]
	why := errors.New("its node is gone")
	if ok {
		why = p.checkFit(t, i)
		if why == nil {
			p.assign(t, i)
			return
		}
		why = fmt.Errorf("node %s: %w", p.nodes[i].Name(), why)
	}
	p.recordReason(t, p.withLossAdvice(t, why, id))
}

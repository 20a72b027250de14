package scheduler

import (
	"errors"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// A trial runs a user's commands on a draft that is never proposed. It plans each with the function that the API calls,
// and plays only the part of the nodes: they stop tasks, copy volumes and choose folders. Then the scheduler places a
// stand-in for the next task of each slot that the commands have touched.

// trialTime is later than all times in the state. It is constant, so that advice depends only on the state.
var trialTime = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)

// trial is valid only until the state that it began with changes.
type trial struct {
	base     *state.State
	draft    *state.Draft
	commands []string      // as a user would type them, in backquotes
	released []*model.Task // the next tasks of the slots that have got a release
}

func newTrial(v *state.State) *trial { return &trial{base: v, draft: state.NewDraft(v, trialTime)} }

func (tr *trial) finder() volumeplacement.Finder { return volumeplacement.In(tr.draft.View()) }

func (tr *trial) apply(cmds ...state.Command) error {
	for _, c := range cmds {
		if r := tr.draft.Do(c); r.Err != nil {
			return r.Err
		}
	}
	return nil
}

// move runs `swarmnet volume move`.
func (tr *trial) move(name string, to model.NodeID) error {
	node, _ := tr.draft.View().Node(to)
	const force = false
	begin, err := PlanMove(tr.draft.View(), name, node, force, trialTime)
	if err != nil {
		return err
	}
	movers := tr.finder().Movers(begin)
	if err := tr.apply(begin); err != nil {
		return err
	}
	tr.endStoppedTasks()
	if err := tr.apply(state.EndMove{From: begin.From, Generation: begin.Generation, Arrived: true}); err != nil {
		return err
	}
	for _, t := range movers {
		chooseFolders(tr.draft, &t, to)
	}
	tr.commands = append(tr.commands, "`swarmnet volume move "+name+" "+tr.finder().Name(to)+"`")
	return nil
}

// release runs `swarmnet service release`, with --stop if it is refused without. node may be empty.
func (tr *trial) release(t *model.Task, node model.NodeID) error {
	asked := state.ReleaseSlot{Service: t.Service, Slot: t.Slot, Node: node}
	flags := ""
	plan, err := PlanReleases(tr.draft.View(), asked, trialTime)
	if err != nil {
		asked.Stop = true
		flags = "--stop "
		plan, err = PlanReleases(tr.draft.View(), asked, trialTime)
	}
	if err != nil {
		return err
	}
	for _, released := range plan.Tasks {
		chooseFolders(tr.draft, released, plan.Node)
	}
	if err := tr.apply(plan.Commands...); err != nil {
		return err
	}
	tr.endStoppedTasks()
	if node != "" {
		flags += "--node " + tr.finder().Name(node) + " "
	}
	tr.commands = append(tr.commands, "`swarmnet service release "+flags+t.SlotName()+"`")
	tr.released = append(tr.released, plan.Tasks...)
	return nil
}

// forget runs `swarmnet volume forget`.
func (tr *trial) forget(name string, node model.NodeID) error {
	tr.commands = append(tr.commands, "`swarmnet volume forget "+name+" "+tr.finder().Name(node)+"`")
	return tr.apply(state.ForgetVolume{Name: name, Node: node})
}

// endStoppedTasks lets the connected nodes report the end of the tasks that the commands have stopped.
func (tr *trial) endStoppedTasks() {
	view := tr.draft.View().Shared()
	written, _ := tr.draft.View().Since(tr.base.Mark())
	for _, ref := range written {
		t := view.Task(model.TaskID(ref.ID))
		if ref.Kind == state.KindTask && t != nil && !t.Wanted() && isOnReadyNode(view, t) {
			ended := model.TaskStatus{State: model.TaskShutdown}
			tr.draft.Do(state.UpdateTaskStatus{Task: t.ID, Node: t.Node, Status: ended})
		}
	}
}

func isOnReadyNode(view state.Shared, t *model.Task) bool {
	n := view.Node(t.Node)
	return n != nil && n.Status.State == model.NodeReady
}

// chooseFolders lets a node report that it has created the folders to which a task writes, and is chosen for them. to
// may be empty.
func chooseFolders(d *state.Draft, t *model.Task, to model.NodeID) {
	n, exists := d.View().Node(to)
	for _, m := range binds.Watched(t.Spec) {
		if m.ReadOnly || !exists {
			continue
		}
		source, _ := d.View().BindSource(m.Source, to)
		report := source.BindReport
		if report.State == model.BindMissing && !binds.NamesFile(m) {
			report.State = model.BindEmpty
		}
		report.Chosen = trialTime
		report.LeftFor = ""
		d.Do(state.ReportBinds{Node: to, Epoch: n.Epoch, Reports: []model.BindReport{report}})
	}
}

// placement is the node of a slot's next task, or the reason why it has none.
type placement struct {
	node model.NodeID
	task *model.Task // the stand-in, if it has a node
	why  error
}

// waits reports whether the task would wait for a node or a user. A wait that ends by itself does not count.
func (pl placement) waits() bool {
	return pl.why != nil && model.CauseOf(pl.why).Code != model.CausePassing
}

// outcome says what becomes of a task, and of the other slots that the commands of a trial have touched.
type outcome struct {
	placement
	othersWait bool          // one of them would wait
	stranded   []*model.Task // those that would wait only because of the commands, or because of the task
	after      *state.State  // has the decisions of the scheduler, too
}

// outcomeFor places t, and then the other slots. It leaves the trial as it is, so further commands may follow.
func (tr *trial) outcomeFor(t *model.Task) outcome {
	p := newTrialPlanner(tr.draft.View())
	out := outcome{placement: p.placeStandIn(t), after: p.draft.View()}
	if out.waits() {
		return out
	}
	for _, other := range p.slotsTouchedSince(tr.base.Mark()) {
		if p.runningTask(other) != nil {
			continue
		}
		next := p.placeStandIn(other)
		if !next.waits() {
			continue
		}
		out.othersWait = true
		// If the two compete for room, the other one may be placed first, and then t waits.
		w, waitsForData := errors.AsType[*dataWait](next.why)
		competes := waitsForData && lacksRoom(w.nodeErr) && w.location.Node == out.node
		if competes || !newTrialPlanner(tr.base).placeStandIn(other).waits() {
			out.stranded = append(out.stranded, other)
		}
	}
	return out
}

// newTrialPlanner returns a planner that places stand-ins, on a draft of its own.
func newTrialPlanner(v *state.State) *planner {
	p := newPlanner(state.NewDraft(v, trialTime))
	p.standIns = map[string]placement{}
	for i := range p.usage {
		p.usage[i].Tasks = 0 // or else the advice would have to be found again after the start of any task
	}
	return p
}

func (p *planner) isTrial() bool { return p.standIns != nil }

func slotIDOf(t *model.Task) string { return model.SlotID(t.Service, t.Slot) }

// slotsTouchedSince returns the next tasks of the slots whose records or tasks were written since a mark, and of those
// that share their network namespaces. It leaves out jobs, and slots that get no task.
func (p *planner) slotsTouchedSince(mark state.Mark) (tasks []*model.Task) {
	seen := map[string]bool{}
	add := func(id model.ServiceID, slot uint32) {
		v := p.view.Service(id)
		if v == nil || seen[model.SlotID(id, slot)] {
			return
		}
		group := p.servicesBeside(v)
		owner := group[0]
		getsTask := owner.Spec.Mode == model.Replicated && slot <= owner.Spec.Replicas && !v.Removing
		for _, member := range group {
			seen[model.SlotID(member.ID, slot)] = true
			if getsTask {
				tasks = append(tasks, new(member.NextTask(slot)))
			}
		}
	}
	written, _ := p.draft.View().Since(mark)
	for _, ref := range written {
		if sl := p.view.Slot(ref.ID); ref.Kind == state.KindSlot && sl != nil {
			add(sl.Service, sl.Number)
		}
		if t := p.view.Task(model.TaskID(ref.ID)); ref.Kind == state.KindTask && t != nil {
			add(t.Service, t.Slot)
		}
	}
	return tasks
}

// servicesBeside returns the network group of a service, or only the service if it has none.
func (p *planner) servicesBeside(v *model.Service) []*model.Service {
	if group := p.view.NetworkGroup(v); group != nil {
		return group
	}
	return []*model.Service{v}
}

// runningTask returns a task of t's slot that should keep running on a ready node, or nil.
func (p *planner) runningTask(t *model.Task) *model.Task {
	tasks := slices.Collect(p.view.TasksBeside(t))
	i := slices.IndexFunc(tasks, func(o *model.Task) bool { return o.Wanted() && isOnReadyNode(p.view, o) })
	if i < 0 {
		return nil
	}
	return tasks[i]
}

// placeStandIn returns where a task would go. The task may be the result of NextTask. Each slot is placed only once.
func (p *planner) placeStandIn(next *model.Task) placement {
	id := slotIDOf(next)
	if known, ok := p.standIns[id]; ok {
		return known
	}
	service := p.view.Service(next.Service)
	t := new(*next)
	t.Desired = model.DesireReady // it inherits the ports and the reservations of its predecessor
	if t.ID == "" {
		t.SpecVersion = service.SpecVersion
		t.Ports = service.Ports
	}
	switch owner := p.view.Owner(service); {
	case t.Slot == 0:
		p.placeGlobal(t, t.Node)
	case p.finder.AwaitsLostTask(t):
		slot, _ := p.draft.View().Slot(t.Service, t.Slot)
		p.recordReason(t, p.waitError(t, volumeplacement.Home{Node: slot.Node}, errNodeDown))
	case owner != nil:
		p.placeSidecarStandIn(t, new(owner.NextTask(t.Slot)))
	default:
		p.place(t)
	}
	return p.standIns[id]
}

var errNodeDown = errors.New("it is down")

// placeSidecarStandIn places the next task of an owner, and then a sidecar beside it. If the owner would find no node,
// its present task keeps running.
func (p *planner) placeSidecarStandIn(t, owner *model.Task) {
	t.Owner = "stand-in"
	ofOwner := p.placeStandIn(owner)
	owner.Node = ofOwner.node
	if running := p.runningTask(owner); owner.Node == "" && running != nil {
		owner.Node = running.Node
	}
	if owner.Node != "" {
		p.placeBeside(t, owner, p.nodeNumbers[owner.Node])
	}
	if ofOwner.node == "" && p.standIns[slotIDOf(t)].node == "" {
		p.recordReason(t, ofOwner.why)
	}
}

// checkStandIns is the part of CheckFit that concerns the stand-ins on a node, which the state does not know.
func (p *planner) checkStandIns(t *model.Task, node model.NodeID) error {
	var replicas uint32
	portTaken := false
	for _, o := range p.standIns {
		if o.node != node {
			continue
		}
		if o.task.Service == t.Service {
			replicas++
		}
		for _, port := range model.HostPorts(o.task.Ports) {
			portTaken = portTaken || slices.ContainsFunc(model.HostPorts(t.Ports), port.Clashes)
		}
	}
	switch limit := t.Spec.Placement.MaxPerNode; {
	case limit > 0 && replicas >= limit:
		return model.CauseMaxPerNode.Errorf("already at --replicas-max-per-node %d, as many as one node may have", limit)
	case portTaken:
		return model.CauseHostPort.Errorf("a host port is taken")
	}
	return nil
}

// assignStandIn is the end of assign in a trial.
func (p *planner) assignStandIn(t *model.Task, node int) {
	id := p.nodes[node].ID
	p.standIns[slotIDOf(t)] = placement{node: id, task: t}
	if slot, _ := p.draft.View().Slot(t.Service, t.Slot); slot.Released {
		// The start of a real task would put the slot on the node, and the slots that are placed next may follow it.
		p.draft.Do(state.ReleaseSlot{Service: t.Service, Slot: t.Slot, Node: id})
		chooseFolders(p.draft, t, id)
	}
	if t.Owner == "" { // placeOwner sets the room of sidecars aside
		p.roomSetAside[node] = addResources(p.roomSetAside[node], t.Spec.Resources.Reservations)
	}
}

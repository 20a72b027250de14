package scheduler

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// A task goes only to a node that has the right files in its bind mounts. Package volumeplacement finds those from the
// nodes' reports, so a task waits for a report that is about to arrive.

// bindsCache has the demands of the tasks that were asked about since the last command.
type bindsCache struct {
	revision uint64
	byTask   map[*model.Task]*volumeplacement.Binds
}

var noBinds volumeplacement.Binds

func (p *planner) bindsOf(t *model.Task) *volumeplacement.Binds {
	if len(t.Spec.Mounts) == 0 {
		return &noBinds
	}
	if revision := p.draft.View().Revision(); p.binds.byTask == nil || p.binds.revision != revision {
		p.binds = bindsCache{revision, map[*model.Task]*volumeplacement.Binds{}}
	}
	if p.binds.byTask[t] == nil {
		p.binds.byTask[t] = new(p.finder.Binds(t))
	}
	return p.binds.byTask[t]
}

// suitsBetter is isBetter for one task, whose bind mounts count after the faults of the nodes.
func (p *planner) suitsBetter(t *model.Task, g *specGroup, a, b int) bool {
	demands := p.bindsOf(t)
	if x, y := demands.Rank(p.nodes[a].ID), demands.Rank(p.nodes[b].ID); x != y && g.rank[a] == g.rank[b] {
		return x < y
	}
	return p.isBetter(g, a, b)
}

// holdForBindReports lets a task wait for the first report about a source, and reports whether it does. The sources of
// the services that must share its node count, too.
func (p *planner) holdForBindReports(t *model.Task) bool {
	if t.Slot == 0 || len(t.Spec.Mounts) == 0 && !isOwnerOrSidecar(p.view, t) {
		return false
	}
	node := p.bindsOf(t).Unheard
	if node == "" {
		node = p.finder.UnheardOfPartners(t)
	}
	if node != "" {
		p.recordReason(t, model.CausePassing.Errorf("waiting for node %s to look at the bind mounts", p.finder.Name(node)))
	}
	return node != ""
}

// lastWrites is the subject of the cause of a task that waits for the end of its predecessor.
const lastWrites = "last-writes"

// AwaitsLastWrites reports whether a task gets its node only when the one before it has ended.
func AwaitsLastWrites(t *model.Task) bool {
	return t.Status.State == model.TaskPending && t.Status.Cause.Code == model.CausePassing && t.Status.Cause.Subject == lastWrites
}

// holdForLastWrites lets a task wait if it would leave a node on which its predecessor, or one of its sidecars', may yet
// write data. Many programs save when they stop. It reports whether the task waits.
func (p *planner) holdForLastWrites(t *model.Task, to model.NodeID) bool {
	tasks := []*model.Task{t}
	for _, v := range p.view.Sidecars(p.view.Service(t.Service)) {
		tasks = append(tasks, new(v.NextTask(t.Slot)))
	}
	if t.Slot == 0 || !slices.ContainsFunc(tasks, func(next *model.Task) bool { return p.mayStillWrite(next, to) }) {
		return false
	}
	p.recordReason(t, model.CausePassing.Of(lastWrites).Errorf("waiting for the task before it to end"))
	return true
}

// mayStillWrite reports whether a task on another node than to may yet make a mount of next hold their slot.
func (p *planner) mayStillWrite(next *model.Task, to model.NodeID) bool {
	slot, _ := p.draft.View().Slot(next.Service, next.Slot)
	mayBecomeHold := func(m model.Mount) bool {
		if !binds.MayHoldData(m) {
			return m.Anonymous() && !m.Scratch()
		}
		source, _ := p.draft.View().BindSource(m.Source, slot.Node)
		return !source.Remote && source.State != model.BindSpecial
	}
	if !slices.ContainsFunc(next.Spec.Mounts, mayBecomeHold) || p.draft.View().Level() < model.DataLevel {
		return false
	}
	spec := p.view.Service(next.Service).Spec
	if slot.Released || slot.Node == to || spec.Mode.IsJob() || !binds.FollowsData(spec) {
		return false
	}
	for o := range p.view.TasksBeside(next) {
		mayRun := o.Status.State >= model.TaskAssigned && !o.Status.State.Terminal()
		if mayRun && o.Node == slot.Node && p.view.Node(o.Node).Status.State == model.NodeReady {
			return true
		}
	}
	return false
}

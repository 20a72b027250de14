package scheduler

import (
	"slices"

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

// These are the subjects of the causes of tasks that wait for the end of their predecessor, or of another writer.
const (
	lastWrites         = "last-writes"
	lastWritesOfSharer = "last-writes-of-sharer"
)

// AwaitsLastWrites reports whether a task gets its node only when the one before it has ended.
func AwaitsLastWrites(t *model.Task) bool { return waitsFor(t, lastWrites) }

func waitsFor(t *model.Task, subject string) bool {
	cause := t.Status.Cause
	return t.Status.State == model.TaskPending && cause.Code == model.CausePassing && cause.Subject == subject
}

// holdForLastWrites lets a task wait if it, or one of its sidecars, would go to a node without files that are yet to be
// written. It reports whether the task waits.
func (p *planner) holdForLastWrites(t *model.Task, to model.NodeID) bool {
	if p.isTrial() { // this wait ends by itself
		return false
	}
	tasks := []*model.Task{t}
	for _, v := range p.view.Sidecars(p.view.Service(t.Service)) {
		tasks = append(tasks, new(v.NextTask(t.Slot)))
	}
	tasks = slices.DeleteFunc(tasks, func(next *model.Task) bool { return next.Slot == 0 || len(next.Spec.Mounts) == 0 })
	if slices.ContainsFunc(tasks, func(next *model.Task) bool { return p.finder.AwaitsPredecessor(next, to) }) {
		p.recordReason(t, model.CausePassing.Of(lastWrites).Errorf("waiting for the task before it to end"))
		return true
	}
	for _, next := range tasks {
		if o := p.finder.StoppingSharer(next, to); o != nil {
			const text = "waiting for %s to end, because they share a folder"
			p.recordReason(t, model.CausePassing.Of(lastWritesOfSharer).Errorf(text, o.SlotName()))
			return true
		}
	}
	return false
}

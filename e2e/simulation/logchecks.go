package simulation

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

const planActor = "planner"

// rollback is the plan to undo a version of a service. Below model.PlanLevel, it may undo a later one.
type rollback struct {
	version uint64
	level   uint32
}

// checkPlan judges each command of a plan by the state and the time that the leader had for it.
func (w *World) checkPlan(from *state.State, now time.Time, plan []state.Command) {
	draft, applied := state.NewDraft(from, now), 0
	// The draft catches up only when a judge needs it, because most plans have no command for one.
	stateBefore := func(i int) *state.State {
		for ; applied < i; applied++ {
			draft.Do(plan[applied])
		}
		return draft.View()
	}
	for i, c := range plan {
		switch c := c.(type) {
		case state.SetDesired:
			if slices.Contains(plannedWork, c.Reason) {
				w.checkBudgets(stateBefore(i).Shared(), c.Task)
			}
		case state.AssignTask:
			if w.figures == nil { // in a large cluster, the counts take too long
				w.checkSpread(stateBefore(i), c)
			}
		case state.RollbackService:
			w.rollbacks[c.ID] = append(w.rollbacks[c.ID], rollback{from.Shared().Service(c.ID).SpecVersion, from.Level()})
		}
	}
}

// checkEntry judges what an entry of the log has done.
func (w *World) checkEntry(e entry) {
	if e.Plan != nil {
		w.checkWhole(e)
	}
	for _, c := range e.Commands {
		if c, ok := c.(state.DecideVolumes); ok && c.Reserve != "" {
			w.model.reserved = w.byID[c.Node]
		}
	}
	for _, c := range e.changes {
		switch was := c.Before.(type) {
		case model.Service:
			is, _ := c.After.(model.Service)
			isUndone := e.Actor == planActor && is.SpecVersion > was.SpecVersion && is.Update.State == model.UpdateRollingBack
			hasSeen := func(r rollback) bool { return r.version == was.SpecVersion || r.level < model.PlanLevel }
			if isUndone && !slices.ContainsFunc(w.rollbacks[is.ID], hasSeen) {
				w.fail("an automatic rollback of %s undoes a later update, which has not failed", is.Spec.Name)
			}
		case model.Node:
			if is, _ := c.After.(model.Node); is.Status.State == model.NodeDown && was.Status.State != model.NodeDown {
				w.checkLoss(w.byID[is.ID], is)
			}
		case model.Task:
			is, _ := c.After.(model.Task)
			w.noteStop(is)
		}
		if ep, ok := c.After.(model.Endpoint); ok {
			w.noteReuse(ep)
		}
	}
}

// checkWhole checks that all commands of a plan's entry have applied, or none.
func (w *World) checkWhole(e entry) {
	c := &w.counts
	c.Plans++
	applied := len(filter(e.results, func(r state.Result) bool { return r.Changed }))
	switch applied {
	case len(e.results):
		c.refusedInARow = 0
	case 0:
		if refusal := filter(e.results, func(r state.Result) bool { return r.Err != nil })[0]; refusal.Revision == e.Plan.Revision {
			w.fail("a plan is refused although nothing has come between: %v", refusal.Err)
		}
		c.Refused++
		c.refusedInARow++
		c.MostRefused = max(c.MostRefused, c.refusedInARow)
	default:
		w.fail("a plan is torn: %d of its %d commands have applied", applied, len(e.results))
	}
}

// checkLoss judges that a node is marked as down. The failure of one other node must not cause that, if a majority of
// the managers remains.
func (w *World) checkLoss(n *node, is model.Node) {
	const aftermath = 30 * time.Second
	recent := filter(w.faults, func(f *fault) bool { return f.isActive() || f.ended > w.now-aftermath })
	onlyAnotherFailed := len(recent) == 1 && recent[0].victim != nil && recent[0].victim != n
	isSpared := len(recent) == 0 || onlyAnotherFailed
	if isSpared && n.id == is.ID && n.daemon != nil && w.now-n.daemon.since > aftermath {
		w.fail("%s is marked as down, and only other nodes have failed", n.name)
	}
}

package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// checkBudgets checks each command of a plan against the state that the leader had for it: planned work stops no
// healthy member while the budget of its service is used up by members that are out.
func (w *World) checkBudgets(from *state.State, now time.Time, plan []state.Command) {
	stopsMember := func(c state.Command) bool { return stoppedMember(from.Shared(), c) != nil }
	if !slices.ContainsFunc(plan, stopsMember) {
		return
	}
	d := state.NewDraft(from, now)
	for _, c := range plan {
		if t := stoppedMember(d.View().Shared(), c); t != nil {
			w.checkBudget(d.View().Shared(), t)
		}
		d.Do(c)
	}
}

// stoppedMember returns the healthy member that a command stops for planned work, or nil.
func stoppedMember(view state.Shared, c state.Command) *model.Task {
	stop, ok := c.(state.SetDesired)
	planned := []string{"updated", "rolled back", "rebalanced", "node drained", "moved for a sidecar"}
	if !ok || !slices.Contains(planned, stop.Reason) {
		return nil
	}
	t := view.Task(stop.Task)
	if t == nil || !isHealthy(view, t) {
		return nil
	}
	spec := view.Service(t.Service).Spec
	isMember := spec.KeepAddresses || strings.Contains(spec.Task.Hostname, slotTemplate)
	scaledAway := t.Slot > spec.Replicas
	if !isMember || scaledAway {
		return nil
	}
	return t
}

func isHealthy(view state.Shared, t *model.Task) bool {
	runs := t.Wanted() && t.Status.State == model.TaskRunning && !t.Status.Ailing()
	return runs && view.Node(t.Node).Status.State == model.NodeReady
}

func (w *World) checkBudget(view state.Shared, stopped *model.Task) {
	v := view.Service(stopped.Service)
	healthy, hostless := map[uint32]bool{}, map[uint32]bool{}
	for t := range view.TasksByService(v.ID) { // the newest of a slot is last
		if t.ID != stopped.ID && isHealthy(view, t) {
			healthy[t.Slot] = true
		}
		if n := view.Node(t.Node); n != nil {
			hostless[t.Slot] = state.Empties(n) || n.Status.State != model.NodeReady
		} else if t.Wanted() && t.Status.HeldUp() {
			hostless[t.Slot] = true
		}
	}
	if healthy[stopped.Slot] { // its successor has taken over
		return
	}
	drained := state.Empties(view.Node(stopped.Node))
	var out []uint32
	for slot := uint32(1); slot <= v.Spec.Replicas; slot++ {
		excused := drained && hostless[slot]
		if slot != stopped.Slot && !healthy[slot] && !excused {
			out = append(out, slot)
		}
	}
	budget := v.Spec.Update.Parallelism
	if v.Update.State == model.UpdateRollingBack || v.Update.State == model.UpdateRollbackPaused {
		budget = v.Spec.Rollback.Parallelism
	}
	if budget > 0 && len(out) >= int(budget) {
		w.fail("%s is stopped on %s while slots %v are out, with a budget of %d", stopped.SlotName(),
			w.byID[stopped.Node].name, out, budget)
	}
}

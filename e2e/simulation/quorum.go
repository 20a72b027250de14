package simulation

import (
	"strings"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// plannedWork has the reasons for a stop that must keep to the budget of its service.
var plannedWork = []string{"updated", "rolled back", "rebalanced", "node drained", "moved for a sidecar"}

func isHealthy(view state.Shared, t *model.Task) bool {
	runs := t.Wanted() && t.Status.State == model.TaskRunning && !t.Status.Ailing()
	return runs && view.Node(t.Node).Status.State == model.NodeReady
}

// checkBudgets checks that planned work stops no healthy member while the budget of its service is used up by members that
// are out.
func (w *World) checkBudgets(view state.Shared, id model.TaskID) {
	stopped := view.Task(id)
	if stopped == nil || !isHealthy(view, stopped) {
		return
	}
	v := view.Service(stopped.Service)
	isMember := v.Spec.KeepAddresses || strings.Contains(v.Spec.Task.Hostname, slotTemplate)
	scaledAway := stopped.Slot > v.Spec.Replicas
	if !isMember || scaledAway {
		return
	}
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

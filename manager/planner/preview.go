package planner

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/allocator"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// PreviewDrain returns the successors that the tasks of a node would get if it were drained now. Each has a node, or a
// status that says why not. Global services are left out.
func PreviewDrain(s *state.State, n model.Node, now time.Time) (successors []model.Task) {
	d := state.NewDraft(s, now)
	n.Spec.Availability = model.AvailabilityDrain
	d.Do(state.UpdateNode{ID: n.ID, Spec: n.Spec})
	orchestrator.Vacate(d, n.ID)
	tasks := slices.Collect(s.Shared().TasksByNode(n.ID))
	tasks = slices.DeleteFunc(tasks, func(t *model.Task) bool { return t.Slot == 0 || t.Status.State.Terminal() })
	for _, t := range tasks {
		d.Do(state.UpdateTaskStatus{Task: t.ID, Node: n.ID, Status: model.TaskStatus{State: model.TaskShutdown}})
	}
	allocator.Run(d)
	scheduler.Run(d)
	scheduler.Run(d) // sidecars follow their owners
	newest := map[string]model.Task{}
	for _, t := range tasks {
		for next := range d.View().TasksBySlot(t.Service, t.Slot) {
			if next.Wanted() {
				newest[model.SlotID(t.Service, t.Slot)] = next
			}
		}
	}
	return slices.SortedFunc(maps.Values(newest), func(a, b model.Task) int {
		return cmp.Or(cmp.Compare(a.ServiceName, b.ServiceName), cmp.Compare(a.Slot, b.Slot))
	})
}

package task

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Precedes reports whether the workload of t must end before next starts on the same node. assigned means that t is
// among the node's assignments. t is the zero Task if nothing is known about the workload.
func Precedes(t model.Task, assigned bool, next model.Task) bool {
	switch {
	case t.ID == "":
		return next.Spec.HasData()
	case t.Standalone() || assigned && t.Wanted():
		return false // it runs beside next, as in a start-first update
	case assigned && !t.Status.State.Terminal() && !t.Spec.HasData():
		return false // the managers know that it is still stopping, and have chosen not to wait
	case t.Service == next.Service:
		return t.Slot == next.Slot
	}
	shared := func(name string) bool { return slices.Contains(next.Spec.WritableVolumes(), name) }
	return slices.ContainsFunc(t.Spec.WritableVolumes(), shared) // a removed service, and the one in its place
}

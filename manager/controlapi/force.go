package controlapi

import (
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// forceBeyondTasks raises the counter of a forced update above those of all tasks. A rollback lowers the service's
// counter, so the client's next value may be that of tasks which the rollback has not reached.
func forceBeyondTasks(v *state.State, s *model.Service, was model.ServiceSpec) {
	if s.Spec.Task.ForceUpdate <= was.Task.ForceUpdate {
		return
	}
	for t := range v.TasksByService(s.ID) {
		s.Spec.Task.ForceUpdate = max(s.Spec.Task.ForceUpdate, t.Spec.ForceUpdate+1)
	}
}

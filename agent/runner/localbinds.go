package runner

import (
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/storage/hostpath"
	"github.com/swarmnet/swarmnet/model"
)

// hasLocalBinds returns TaskStatus.LocalBinds for a task in a state. It looks at the sources only after the start,
// which may create them.
func (r *runner) hasLocalBinds(want desired.Task, state model.TaskState) bool {
	mayHaveStarted := state >= model.TaskRunning && state != model.TaskRejected
	if !want.ReportsBinds || !mayHaveStarted {
		return false
	}
	if r.localBinds == nil {
		found, answered := hostpath.AnyLocal(binds.Written(want.Spec))
		if !answered {
			return want.Status.LocalBinds
		}
		r.localBinds = &found
	}
	return *r.localBinds
}

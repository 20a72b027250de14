package runner

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/model"
)

// dataInterval is the interval at which a task checks whether its data has returned.
const dataInterval = time.Second

// awaitData holds back the start of a task whose volumes or bind mounts have lost their data. A standalone container is
// rejected instead, because its user's CLI command waits for the start.
func (r *runner) awaitData(want desired.Task, out task.Output) task.Output {
	if out.Action != task.Start || r.cfg.CheckData == nil {
		return out
	}
	err := r.cfg.CheckData(want.Task)
	if err == nil {
		return out
	}
	if want.Standalone() {
		st := model.TaskStatus{State: model.TaskRejected, Message: "cannot be started", Err: err.Error()}
		return task.Output{Status: st, Action: task.Release}
	}
	r.stepAgainIn(dataInterval)
	st := model.TaskStatus{State: model.TaskPreparing, Message: err.Error(), Cause: model.CauseOf(err)}
	return task.Output{Status: st, Sandbox: true}
}

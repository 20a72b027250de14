package runner

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/model"
)

// predecessorInterval is the interval at which a task checks whether its predecessor has ended.
const predecessorInterval = 50 * time.Millisecond

// hasPredecessor reports whether a task must not start yet, because an earlier one still runs here. If so, it asks for
// another step. The managers cannot always know of the earlier task: they may have given it up, or have
// been restored from an older backup.
func (r *runner) hasPredecessor(want desired.Task) bool {
	if want.Standalone() {
		return false
	}
	r.mu.Lock()
	revision := r.revision
	r.mu.Unlock()
	for _, id := range r.cfg.Executor.List() {
		if id == r.id || !r.runners.get(id).precedes(want.Task, revision) { // precedes accepts a nil runner
			continue
		}
		if phase := r.cfg.Executor.Status(id).Phase; phase == executor.Starting || phase == executor.Running {
			r.stepAgainIn(predecessorInterval)
			return true
		}
	}
	return false
}

// precedes reports whether the task of a runner must end before next starts. r is nil for a workload without a runner.
// revision is that of the assignment set in which next has arrived.
//
// task.Precedes has the rules. A task that is assigned and should run precedes nothing. One that is no longer assigned
// precedes the next task in its slot, and another service's task that writes to one of its volumes.
func (r *runner) precedes(next model.Task, revision uint64) bool {
	if r == nil {
		const assigned = false
		return task.Precedes(model.Task{}, assigned, next) // an unknown task precedes every task with data
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// The runners receive a set one after the other. Until r has received that of next, its task counts as unassigned,
	// because that set may have dropped it.
	assigned := !r.dropped && r.revision >= revision
	return task.Precedes(r.want.Task, assigned, next)
}

package runner

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// dyingTimeout is the time in which a workload must be gone after it was killed or began to exit.
const dyingTimeout = 5 * time.Second

var errUnkillable = model.CauseUnkillable.Errorf(
	"a process survives SIGKILL, usually because a file system or device hangs")

// abandoner is implemented by an Executor with real processes.
type abandoner interface {
	// Dying reports whether a running workload was killed or is exiting.
	Dying(id model.TaskID) bool
	// Abandon kills a workload, and lets it end with an error without waiting for its processes.
	Abandon(id model.TaskID, why error)
}

// abandonIfUnkillable gives up a task whose processes do not end. A task with data stays, because its last write may
// yet arrive.
func (r *runner) abandonIfUnkillable(want desired.Task, workload executor.Status, out task.Output) task.Output {
	e, ok := r.cfg.Executor.(abandoner)
	if !ok || want.Standalone() || workload.Phase != executor.Running || workload.Exiting {
		return out
	}
	dying := e.Dying(r.id)
	if dying {
		out.Row = gossip.EndpointDraining
	}
	alreadyReported := want.Status.Unkillable() || r.reported.Unkillable()
	// lag.Grace adds time while the daemon itself runs late.
	overdue := dying && r.waits.death.elapsed() >= dyingTimeout+lag.Grace()
	switch {
	case alreadyReported, overdue && want.Spec.HasData():
		out.Status.Message = "cannot be stopped"
		out.Status.Err = errUnkillable.Error()
		out.Status.Cause = model.CauseOf(errUnkillable)
	case overdue:
		r.abandon(workload, errUnkillable)
	case dying, workload.Stopping:
		r.stepAgainIn(time.Second)
	}
	return out
}

func (r *runner) abandon(workload executor.Status, why error) {
	if e, ok := r.cfg.Executor.(abandoner); ok {
		r.cfg.Logger.Warn("giving up a task", "task", model.ShortID(r.id), "pid", workload.PID, "err", why)
		e.Abandon(r.id, why)
	}
}

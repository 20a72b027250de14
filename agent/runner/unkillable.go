package runner

import (
	"cmp"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/gossip"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
)

// deathLimit is the time in which a workload must be gone after it was killed or began to exit.
const deathLimit = 5 * time.Second

var errUnkillable = swarmnet.CauseUnkillable.Errorf(
	"a process survives SIGKILL, usually because a file system or device hangs")

// abandoner is implemented by an Executor with real processes.
type abandoner interface {
	// Dying reports whether a running workload was killed or is exiting.
	Dying(id swarmnet.TaskID) bool
	// Abandon kills a workload, and lets it end with an error without waiting for its processes.
	Abandon(id swarmnet.TaskID, why error)
}

// limitStop gives up a task whose processes do not end. A task with data stays, because its last write may yet arrive.
func (r *runner) limitStop(want desired.Task, w executor.Status, out task.Output) task.Output {
	e, real := r.cfg.Executor.(abandoner)
	if !real || want.Standalone() || w.Phase != executor.Running || w.Exiting {
		return out
	}
	dying := e.Dying(r.id)
	if dying {
		r.dyingSince = cmp.Or(r.dyingSince, time.Now())
		out.Row = gossip.EndpointDraining
	}
	known := want.Status.Unkillable() || r.reported.Unkillable()
	overdue := dying && time.Since(r.dyingSince) >= deathLimit+lag.Grace()
	switch {
	case known, overdue && want.Spec.HasData():
		out.Status.Message = "cannot be stopped"
		out.Status.Err = errUnkillable.Error()
		out.Status.Cause = swarmnet.CauseOf(errUnkillable)
	case overdue:
		r.abandon(w, errUnkillable)
	case dying, w.Stopping:
		// This is not poll, whose pending timer would delay the shorter polls of a task that has ended.
		if r.deathCheck == nil {
			r.deathCheck = time.AfterFunc(time.Second, r.poke)
		}
		r.deathCheck.Reset(time.Second)
	}
	return out
}

func (r *runner) abandon(w executor.Status, why error) {
	if e, real := r.cfg.Executor.(abandoner); real {
		r.cfg.Logger.Warn("giving up a task", "task", swarmnet.ShortID(r.id), "pid", w.PID, "err", why)
		e.Abandon(r.id, why)
	}
}

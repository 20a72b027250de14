package runner

import (
	"fmt"
	"time"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/timing/boottime"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// volumeMounter is an optional interface of Config.Images, the container engine.
type volumeMounter interface {
	// Mount prepares the volumes for a run of a task, without blocking. If the task must wait, changed will be called.
	Mount(id model.TaskID, run uint64, mounts []model.Mount, changed func()) (waiting string, err error)
	VolumePath(name string) string
}

// decide calls task.Decide, and adjusts its decision to what only the runner knows: the preconditions of a start, a
// shutdown of the host, and fencing.
func (r *runner) decide(want desired.Task, in task.Input) task.Output {
	out := task.Decide(in)
	// Each of these replaces a start if its precondition is not met, and leaves other decisions alone.
	out = r.awaitOwner(want, out)
	out = r.awaitDevices(want, out)
	out = r.awaitHostPaths(want.Spec, out)
	out = r.awaitData(want, out) // waits while a volume or bind mount has lost its data
	if out.Action == task.Start {
		waitReason, err := r.prepareStart(want)
		if err != nil {
			return rejected(err)
		}
		if waitReason != "" {
			st := model.TaskStatus{State: model.TaskPreparing, Message: waitReason}
			return task.Output{Status: st, Sandbox: true} // no action, and the sandbox stays
		}
	}
	out = r.awaitFilling(out) // after the obstacles, because no predecessor may save a dump later
	workload := in.Workload
	// A task without a health check stays in the state starting until it listens on a port (see listening.go).
	awaitsImagePort := in.NotListening &&
		len(want.Expected) == 0 && // it publishes none, so it waits for one that its image exposes: Exposed is not empty
		workload.Image != nil &&
		want.Owner == "" // a sidecar may wait for its owner's ports instead
	// That wait can last containerListenTimeout. Well beyond the usual listenTimeout, the message explains it.
	if awaitsImagePort && out.Status.State == model.TaskStarting && time.Since(workload.StartedAt) > 3*listenTimeout {
		const text = "no health check: waiting up to %s until it listens on a port of its image, such as %d; " +
			"to skip this, add a check, even just `true`"
		out.Status.Message = fmt.Sprintf(text, containerListenTimeout, workload.Image.Exposed[0])
	}
	if _, drains := r.hostShutdown(want); drains && workload.Phase == executor.Running {
		out.Row = gossip.EndpointDraining // the state that gossip publishes for its endpoints
	}
	// Lingers means that the workload has ended, and its network stays until its sockets have sent their data. A short
	// container may get there while its state is still starting. Report it as running, because the CLI waits for that.
	endedWhileStarting := in.Lingers && out.Status.State == model.TaskStarting
	if endedWhileStarting && want.Standalone() {
		out.Status.State, out.Status.At = model.TaskRunning, workload.StartedAt
	}
	if workload.Fenced && out.Status.State.Terminal() { // its shim has stopped it, because its lease had expired
		out.Status.State, out.Status.Err, out.Status.Cause = model.TaskShutdown, "", model.CauseFenced.Of("")
		out.Status.Message = fmt.Sprintf("fenced: its node had lost the managers for %v", want.Spec.NodeLoss.FenceAfter)
	}
	return out
}

// prepareStart mounts the volumes of a container, unless there is an obstacle to its start. It returns the reason why
// the task must wait, or "".
func (r *runner) prepareStart(want desired.Task) (waitReason string, err error) {
	if obstacle := r.startObstacle(want); obstacle != "" {
		return obstacle, nil
	}
	mounter, ok := r.cfg.Images.(volumeMounter)
	if !ok || want.Spec.Container == nil {
		return "", nil
	}
	return mounter.Mount(r.id, r.currentRun, want.Spec.Mounts, r.wakeUp)
}

// rejected returns the decision for a task that cannot be started.
func rejected(err error) task.Output {
	st := model.TaskStatus{
		State: model.TaskRejected, Message: "cannot be started", Err: err.Error(), Cause: blame.Cause(err),
	}
	return task.Output{Status: st, Action: task.Release}
}

const awaitsLeaseMessage = "waiting for a lease from the managers"

// startObstacle returns the reason why this node must not start the workload now, or "".
func (r *runner) startObstacle(want desired.Task) string {
	if begun, _ := r.hostShutdown(want); begun {
		return "its host shuts down"
	}
	if r.hasPredecessor(want) {
		return "waiting for an earlier task to end"
	}
	// A task with fencing runs only while the managers renew its lease, which lasts fenceAfter. With less than half of
	// a lease, the workload might be stopped before it gets the next one.
	fenceAfter, leaseStart := want.Spec.NodeLoss.FenceAfter, r.leaseStart()
	if fenceAfter > 0 && (leaseStart == 0 || boottime.Now()-leaseStart > fenceAfter/2) {
		return awaitsLeaseMessage
	}
	return ""
}

// hostShutdown reports whether the host shuts down, and whether the task must therefore refuse new connections. Both
// are false for an adopted sandbox, which is a container that another engine runs and stops.
func (r *runner) hostShutdown(want desired.Task) (begun, drains bool) {
	if r.cfg.Shutdown == nil || want.Stack.Adoption != nil {
		return false, false
	}
	return r.cfg.Shutdown()
}

// leaseStart returns the start of the task's fencing lease on the clock of package boottime, or 0 if it has none.
func (r *runner) leaseStart() time.Duration {
	if r.cfg.Lease == nil {
		return 0
	}
	return r.cfg.Lease(r.id)
}

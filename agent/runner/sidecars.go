package runner

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// A sidecar shares the network namespace of another task, its owner. The node orders these workloads by itself, so that
// the order also holds without managers: a sidecar starts after its owner is healthy, and ends before its owner gets
// the stop signal.
//
// The owner is often a VPN client. If its tunnel has the default route, the node arms a kill switch, which keeps the
// sidecars' packets from bypassing the tunnel.
//
// A task's Stack describes its network namespace. Stack.Follows names the task with which it ends. For a sidecar, it
// equals Owner. A standalone container that has joined the network of a service's task has Follows, but no Owner.

const (
	sidecarInterval = 50 * time.Millisecond
	// tunnelRouteTimeout is the time that an owner without a health check has to set its default route into a tunnel
	// device that it has brought up. After that, it counts as a split tunnel.
	tunnelRouteTimeout = 10 * time.Second
	// tunnelDeviceTimeout is the time after which a sidecar reports that such an owner has no tunnel device.
	tunnelDeviceTimeout = 20 * time.Second
)

var errTaskEnded = errors.New("the task whose network it shares has ended")

// These are the stages of a task, as the workloads in its network namespace see them.
const (
	stageStarting  int32 = iota
	stageUnchecked       // it runs, and has no health check
	stageHealthy
	stageEnding
)

// killSwitch is implemented by the Sandboxes of a real kernel. See Arm in package killswitch/kernel.
type killSwitch interface {
	// ArmKillSwitch arms the kill switch if a tunnel has the default route. noBypass means that none of our interfaces
	// has a route to the Internet. hasDevice means that the workload has brought up a device of its own.
	ArmKillSwitch(overlay.Sandbox) (noBypass, hasDevice bool, err error)
	// RecordTunnel only keeps DNS queries from bypassing such a tunnel. It changes no route, so that a VPN client can
	// connect again.
	RecordTunnel(overlay.Sandbox)
}

// stageOf returns the stage of a task, from the observation (in) and the decision (out) of its current step. It trusts
// only this daemon's health checks, because the managers may remember a task from before a reboot.
func stageOf(in task.Input, out task.Output) int32 {
	switch {
	case out.Action == task.Stop, out.Action == task.Release, in.Workload.Stopping, in.Lingers:
		// Release removes the network of an ended workload, and Lingers means that this waits for unsent data.
		return stageEnding
	case in.Workload.Phase != executor.Running:
		return stageStarting
	case !in.Checked:
		return stageUnchecked
	case in.Health == task.Healthy:
		return stageHealthy
	}
	return stageStarting
}

// enterStage stores the task's stage. If that has changed, it wakes the runners of the tasks that follow this one.
func (r *runner) enterStage(stage int32) {
	if r.stage.Swap(stage) == stage {
		return
	}
	for _, other := range r.runners.list() {
		other.mu.Lock()
		if other.want.Stack.Follows == r.id {
			other.wakeUp()
		}
		other.mu.Unlock()
	}
}

// ownerStage returns the stage of the task that want follows.
func (r *runner) ownerStage(want desired.Task) int32 {
	if want.Stack.OwnerDown { // it is no longer assigned
		return stageEnding
	}
	if owner := r.runners.get(want.Stack.Follows); owner != nil {
		return owner.stage.Load()
	}
	return stageStarting
}

// followOwner changes the input of a task that shares its owner's network, so that it stops when the owner ends.
func (r *runner) followOwner(want desired.Task, in *task.Input) {
	in.Network = true // the task has no namespace of its own to wait for
	switch {
	case r.ownerStage(want) != stageEnding: // the owner stays, and so does the task
	case in.Workload.Phase != executor.Absent: // the task has started, and is stopped unless it has ended
		if in.Workload.Phase < executor.Ended {
			in.Desired = max(in.Desired, model.DesireShutdown)
		}
	case want.Standalone(): // a container that has not started is rejected, by a permanent failure of its network
		in.Network = false
		in.NetworkErr = errTaskEnded
		in.NetworkRefused = true
		// A sidecar that has not started matches no case. It waits, because the managers would only replace it.
	}
}

// awaitOwner holds back the start of a sidecar until its owner is ready, so that no traffic bypasses the owner's
// tunnel.
func (r *runner) awaitOwner(want desired.Task, out task.Output) task.Output {
	if out.Action != task.Start {
		return out
	}
	why := r.checkOwner(want)
	if why == nil {
		return out
	}
	st := model.TaskStatus{State: model.TaskPreparing, Message: why.Error(), Cause: model.CauseOf(why)}
	return task.Output{Status: st}
}

// checkOwner returns the reason why a sidecar must not start now.
func (r *runner) checkOwner(want desired.Task) error {
	if want.Owner == "" {
		return nil
	}
	name := want.Spec.SidecarOf()
	stage := r.ownerStage(want)
	if stage == stageStarting || stage == stageEnding {
		return model.CauseOwner.Errorf("waiting until %s, whose network it shares, is healthy", name)
	}
	owner := r.runners.Wanted(want.Owner) // its desired state
	kernel, ok := r.cfg.Sandboxes.(killSwitch)
	if !ok || !owner.Spec.AdministersNetwork() {
		return nil
	}
	noBypass, hasDevice, err := kernel.ArmKillSwitch(owner.Sandbox)
	// A tunnel device that does not get the default route in time is a split tunnel, which is not meant to carry all
	// traffic. That time runs from the last check that found no device.
	if !hasDevice {
		r.waits.tunnelRoute.reset()
	}
	splitTunnel := r.waits.tunnelRoute.elapsed() >= tunnelRouteTimeout
	if err == nil && (stage == stageHealthy || // the owner's own check says that it is ready
		noBypass || // no packet can reach the Internet past the tunnel
		splitTunnel) { // no default route will come
		return nil
	}
	age := time.Since(r.cfg.Executor.Status(want.Owner).StartedAt)
	r.stepAgainIn(min(max(sidecarInterval, age/20), time.Second)) // polls less often as the owner gets older
	switch {
	case err != nil:
		return fmt.Errorf("cannot secure the tunnel of %s: %w", name, err)
	case hasDevice || age < tunnelDeviceTimeout:
		return model.CauseOwner.Errorf("waiting for the tunnel of %s, which has no health check", name)
	}
	return model.CauseNoTunnel.Errorf("%s has NET_ADMIN, but no tunnel: if it is no VPN, give it a health check",
		name)
}

// armLateKillSwitch arms the kill switch for a tunnel that comes up after the start of the sidecars. Only an
// Administered sandbox, in which a workload has NET_ADMIN, can have one.
func (n *sandboxNetwork) armLateKillSwitch(s overlay.Sandbox) error {
	kernel, ok := n.cfg.Sandboxes.(killSwitch)
	if !ok || !s.Administered || n.runners.Wanted(model.TaskID(s.Name)).Stack.Sidecars == nil {
		return nil
	}
	_, _, err := kernel.ArmKillSwitch(s)
	return err
}

// recordTunnel looks for a tunnel that the resolver may not see, because it goes down again before the next query. Each
// pass does so, because a workload's own routes cause no events. Only an Administered sandbox can have one.
func (n *sandboxNetwork) recordTunnel(s overlay.Sandbox) {
	if kernel, ok := n.cfg.Sandboxes.(killSwitch); ok && s.Administered {
		kernel.RecordTunnel(s)
	}
}

// awaitsSidecars reports whether a task must not be stopped yet, because one of its sidecars still runs. The task must
// be in stageEnding, so that none starts later.
func (r *runner) awaitsSidecars(want desired.Task) bool {
	runs := func(id model.TaskID) bool {
		if sidecar := r.runners.get(id); sidecar != nil && sidecar.starting.Load() {
			return true
		}
		phase := r.cfg.Executor.Status(id).Phase
		return phase == executor.Starting || phase == executor.Running
	}
	waits := slices.ContainsFunc(want.Stack.Sidecars, runs)
	if waits {
		r.stepAgainIn(sidecarInterval)
	}
	return waits
}

package runner

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
)

// The node orders the workloads of a network namespace by itself, so that this also holds without managers: a sidecar
// starts after its owner is healthy, and ends before its owner gets the stop signal.

const (
	sidecarInterval = 50 * time.Millisecond
	// routeTime is the time that an owner without a health check has to route into a device that it has brought up.
	routeTime = 10 * time.Second
	// tunnelTime is the time after which a sidecar reports that such an owner has no device.
	tunnelTime = 20 * time.Second
)

var errTaskEnded = errors.New("the task whose network it shares has ended")

// These are the stages of a task, as the workloads in its network namespace see them.
const (
	stageStarting  int32 = iota
	stageUnchecked       // it runs, and has no health check
	stageHealthy
	stageEnding
)

// killSwitch is implemented by Sandboxes that are in a kernel. See package killswitch/kernel.
type killSwitch interface {
	ArmKillSwitch(desired.Sandbox) (closed, device bool, err error)
}

// stageOf trusts only this daemon's health checks, because the managers may remember a task from before a reboot.
func stageOf(in task.Input, out task.Output) int32 {
	switch {
	case out.Action == task.Stop, out.Action == task.Release, in.Workload.Stopping, in.Lingers:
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

// enterStage wakes the runners that follow this one.
func (r *runner) enterStage(stage int32) {
	if r.stage.Swap(stage) == stage {
		return
	}
	for _, other := range r.all.list() {
		other.mu.Lock()
		if other.want.Stack.Follows == r.id {
			other.poke()
		}
		other.mu.Unlock()
	}
}

// ownerStage returns the stage of the task that want follows.
func (r *runner) ownerStage(want desired.Task) int32 {
	if want.Stack.OwnerDown {
		return stageEnding
	}
	if owner := r.all.get(want.Stack.Follows); owner != nil {
		return owner.stage.Load()
	}
	return stageStarting
}

// followOwner changes the input of a task that ends with another. A sidecar that has not started waits for the managers
// instead, because they would only replace it.
func (r *runner) followOwner(want desired.Task, in *task.Input) {
	in.Network = true
	switch {
	case r.ownerStage(want) != stageEnding:
	case in.Workload.Phase != executor.Absent:
		if in.Workload.Phase < executor.Ended {
			in.Desired = max(in.Desired, swarmnet.DesireShutdown)
		}
	case want.Standalone():
		in.Network = false
		in.NetworkErr = errTaskEnded
		in.NetworkRefused = true
	}
}

// awaitOwner holds back the start of a sidecar until its traffic takes the way that its owner intends.
func (r *runner) awaitOwner(want desired.Task, out task.Output) task.Output {
	if out.Action != task.Start {
		return out
	}
	why := r.checkOwner(want)
	if why == nil {
		return out
	}
	st := swarmnet.TaskStatus{State: swarmnet.TaskPreparing, Message: why.Error(), Cause: swarmnet.CauseOf(why)}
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
		return swarmnet.CauseOwner.Errorf("waiting until %s, whose network it shares, is healthy", name)
	}
	owner := r.all.Wanted(want.Owner)
	kernel, real := r.cfg.Sandboxes.(killSwitch)
	if !real || !owner.Spec.AdministersNetwork() {
		return nil
	}
	closed, device, err := kernel.ArmKillSwitch(owner.Sandbox)
	if !device || r.deviceSince.IsZero() {
		r.deviceSince = time.Now()
	}
	splitTunnel := time.Since(r.deviceSince) >= routeTime
	if err == nil && (stage == stageHealthy || closed || splitTunnel) {
		return nil
	}
	age := time.Since(r.cfg.Executor.Status(want.Owner).StartedAt)
	r.poll(min(max(sidecarInterval, age/20), time.Second))
	switch {
	case err != nil:
		return fmt.Errorf("cannot secure the tunnel of %s: %w", name, err)
	case device || age < tunnelTime:
		return swarmnet.CauseOwner.Errorf("waiting for the tunnel of %s, which has no health check", name)
	}
	return swarmnet.CauseNoTunnel.Errorf("%s has NET_ADMIN, but no tunnel: if it is no VPN, give it a health check",
		name)
}

// armLate covers a tunnel that comes up after the start of the sidecars.
func (n *network) armLate(s desired.Sandbox) error {
	kernel, real := n.cfg.Sandboxes.(killSwitch)
	if !real || !s.Administered || n.all.Wanted(swarmnet.TaskID(s.Name)).Stack.Sidecars == nil {
		return nil
	}
	_, _, err := kernel.ArmKillSwitch(s)
	return err
}

// awaitsSidecars reports whether a task must not be stopped yet. It must be in stageEnding, so that none starts later.
func (r *runner) awaitsSidecars(want desired.Task) bool {
	runs := func(id swarmnet.TaskID) bool {
		if sidecar := r.all.get(id); sidecar != nil && sidecar.joining.Load() {
			return true
		}
		phase := r.cfg.Executor.Status(id).Phase
		return phase == executor.Starting || phase == executor.Running
	}
	waits := slices.ContainsFunc(want.Stack.Sidecars, runs)
	if waits {
		r.poll(sidecarInterval)
	}
	return waits
}

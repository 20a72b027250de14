package runner

import (
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/linux/cdi"
	"github.com/swarmnet/swarmnet/internal/timing/boottime"
)

const (
	devicePoll = time.Second
	// driverTime is the time after a boot in which drivers may not have described their devices yet.
	driverTime = 2 * time.Minute
)

// awaitDevices holds back a start until the node offers the task's CDI devices. The managers have seen those of a
// service's task here. A standalone container waits only after a boot, because its user may have mistyped a name.
func (r *runner) awaitDevices(want desired.Task, out task.Output) task.Output {
	needsDevices := out.Action == task.Start && len(want.Spec.CDIDevices()) > 0
	waits := !want.Standalone() || boottime.Now() < driverTime
	if !needsDevices || !waits {
		return out
	}
	missing := want.Spec.MissingDevice(cdi.Host().Names())
	if missing == "" {
		return out
	}
	if r.deviceTimer != nil {
		r.deviceTimer.Stop()
	}
	r.deviceTimer = time.AfterFunc(devicePoll, r.poke)
	st := swarmnet.TaskStatus{
		State: swarmnet.TaskPreparing, Message: "waiting for device " + missing, Cause: swarmnet.CauseNoDevice.Of(""),
	}
	return task.Output{Status: st, Sandbox: true}
}

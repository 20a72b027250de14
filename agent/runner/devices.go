package runner

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/linux/cdi"
	"github.com/swarmnet/swarmnet/internal/timing/boottime"
	"github.com/swarmnet/swarmnet/model"
)

const (
	devicePoll = time.Second
	// driverBootTime is the time after a boot in which drivers may not have described their devices yet.
	driverBootTime = 2 * time.Minute
)

// awaitDevices holds back a start until the node offers the task's CDI devices. A service's task always waits, because
// the managers have seen its devices on this node. A standalone container waits only shortly after a boot. Later, its
// user has more likely mistyped a name.
func (r *runner) awaitDevices(want desired.Task, out task.Output) task.Output {
	needsDevices := out.Action == task.Start && len(want.Spec.CDIDevices()) > 0
	mayWait := !want.Standalone() || boottime.Now() < driverBootTime
	if !needsDevices || !mayWait {
		return out
	}
	missing := want.Spec.MissingDevice(cdi.Host().Names())
	if missing == "" {
		return out
	}
	r.stepAgainIn(devicePoll)
	st := model.TaskStatus{
		State: model.TaskPreparing, Message: "waiting for device " + missing, Cause: model.CauseNoDevice.Of(""),
	}
	return task.Output{Status: st, Sandbox: true}
}

package dispatcher

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
)

func TestOnlyWantedTasksGetALease(t *testing.T) {
	for _, c := range []struct {
		desired swarmnet.DesiredState
		state   swarmnet.TaskState
		want    bool
	}{
		{swarmnet.DesireReady, swarmnet.TaskAssigned, true},
		{swarmnet.DesireRunning, swarmnet.TaskRunning, true},
		{swarmnet.DesireDraining, swarmnet.TaskRunning, true},
		{swarmnet.DesireDraining, swarmnet.TaskAssigned, false},
		{swarmnet.DesireShutdown, swarmnet.TaskRunning, false},
		{swarmnet.DesireRunning, swarmnet.TaskOrphaned, false},
	} {
		task := swarmnet.Task{Desired: c.desired, Status: swarmnet.TaskStatus{State: c.state}}
		task.Spec.NodeLoss.FenceAfter = time.Minute
		if getsLease(task) != c.want {
			t.Errorf("desired %s, state %s: want %t", c.desired, c.state, c.want)
		}
	}
}

package dispatcher

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func TestOnlyWantedTasksGetALease(t *testing.T) {
	for _, c := range []struct {
		desired model.DesiredState
		state   model.TaskState
		want    bool
	}{
		{model.DesireReady, model.TaskAssigned, true},
		{model.DesireRunning, model.TaskRunning, true},
		{model.DesireDraining, model.TaskRunning, true},
		{model.DesireDraining, model.TaskAssigned, false},
		{model.DesireShutdown, model.TaskRunning, false},
		{model.DesireRunning, model.TaskOrphaned, false},
	} {
		task := model.Task{Desired: c.desired, Status: model.TaskStatus{State: c.state}}
		task.Spec.NodeLoss.FenceAfter = time.Minute
		if getsLease(task) != c.want {
			t.Errorf("desired %s, state %s: want %t", c.desired, c.state, c.want)
		}
	}
}

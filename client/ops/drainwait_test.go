package ops

import (
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func TestDrainWaitsForASlowStartAfterEarlierFailures(t *testing.T) {
	m := movingService{slots: map[uint32]bool{1: true}}
	var tasks []model.Task
	now := time.Now()
	step := func(failures int, wantShown, wantEnough bool) {
		t.Helper()
		for range failures {
			tasks = append(tasks, model.Task{ID: model.TaskID(fmt.Sprint(len(tasks))), Slot: 1,
				Desired: model.DesireShutdown, Status: model.TaskStatus{State: model.TaskFailed}})
		}
		now = now.Add(time.Hour)
		if last, enough := m.failure(tasks, now); (last != nil) != wantShown || enough != wantEnough {
			t.Errorf("after %d failures, it shows %v, and gives up: %t", len(tasks), last, enough)
		}
	}
	step(5, false, false) // before the drain
	step(0, false, false)
	step(1, true, false)
	step(0, true, false)
	step(2, true, true)
}

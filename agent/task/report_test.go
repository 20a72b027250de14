package task

import (
	"testing"

	"github.com/swarmnet/swarmnet"
)

// An update waits for the message of a prepared task, which an earlier daemon may not have sent.
func TestRestartedDaemonRepeatsOnlyPreparing(t *testing.T) {
	for state, want := range map[swarmnet.TaskState]bool{swarmnet.TaskPreparing: true, swarmnet.TaskRunning: false} {
		stored := swarmnet.Task{Service: "s", Slot: 1, Status: swarmnet.TaskStatus{State: state}}
		now := swarmnet.TaskStatus{State: state, Message: swarmnet.ReadyMessage}
		if got := MustReport(stored, now, swarmnet.TaskStatus{}); got != want {
			t.Errorf("a task that is %s is reported: %t, want %t", state, got, want)
		}
	}
}

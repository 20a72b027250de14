package agent

import (
	"reflect"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

func TestExecutorGetsTheWholeSpec(t *testing.T) {
	h, b := newHost(), newBoss(t)
	startAgent(t, h, t.TempDir(), b.addr)
	task := want("t1", swarmnet.DesireRunning, swarmnet.TaskAssigned)
	task.Spec = swarmnet.TaskSpec{Command: []string{"x"}, ForceUpdate: 7, Labels: map[string]string{"a": "b"}}
	b.sets <- assignments(1, task)
	testwait.Until(t, "the task runs", func() bool { return b.last("t1").State == swarmnet.TaskRunning })
	h.mu.Lock()
	defer h.mu.Unlock()
	if !reflect.DeepEqual(h.started.Settings, task.Spec) {
		t.Errorf("the executor got %+v", h.started)
	}
}

package agent

import (
	"reflect"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

func TestExecutorGetsTheWholeSpec(t *testing.T) {
	h, b := newHost(), newBoss(t)
	startAgent(t, h, t.TempDir(), b.addr)
	task := want("t1", model.DesireRunning, model.TaskAssigned)
	task.Spec = model.TaskSpec{Command: []string{"x"}, ForceUpdate: 7, Labels: map[string]string{"a": "b"}}
	b.sets <- assignments(1, task)
	testwait.Until(t, "the task runs", func() bool { return b.last("t1").State == model.TaskRunning })
	h.mu.Lock()
	defer h.mu.Unlock()
	if !reflect.DeepEqual(h.started.Settings, task.Spec) {
		t.Errorf("the executor got %+v", h.started)
	}
}

package process

import (
	"reflect"
	"testing"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

func TestShimGetsTheWholeSpec(t *testing.T) {
	want := model.TaskSpec{
		Labels: map[string]string{"a": "b"}, Restart: model.RestartPolicy{Condition: model.RestartNone},
		Health: &model.HealthCheck{TCPPort: 80}, Mounts: []model.Mount{{Type: model.MountBind}},
	}
	dir, spec := t.TempDir(), executor.Spec{ID: "t1", Settings: want}
	confined, err := Policy{}.confine(spec)
	if err == nil {
		err = prepare(dir, spec, confined, Policy{}, 0, 0)
	}
	if got := recordedConfinement(dir).Settings; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

package process

import (
	"reflect"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
)

func TestShimGetsTheWholeSpec(t *testing.T) {
	want := swarmnet.TaskSpec{
		Labels: map[string]string{"a": "b"}, Restart: swarmnet.RestartPolicy{Condition: swarmnet.RestartNone},
		Health: &swarmnet.HealthCheck{TCPPort: 80}, Mounts: []swarmnet.Mount{{Type: swarmnet.MountBind}},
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

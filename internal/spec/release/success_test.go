package release

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Each task has exited with 0, 12 s after its creation.
func TestOnlyWorkThatIsMeantToEndSucceeds(t *testing.T) {
	type policy = model.RestartPolicy
	usual := model.DefaultServiceSpec().Task.Restart
	onFailure := policy{Condition: model.RestartOnFailure, Delay: time.Minute}
	for name, c := range map[string]struct {
		restart                             policy
		checked, published, brief, succeeds bool
	}{
		"a server":                                   {restart: usual, checked: true},
		"a server with its own delay":                {restart: policy{Delay: 10 * time.Second}, checked: true},
		"a server with limited attempts":             {restart: policy{MaxAttempts: 3}, checked: true},
		"a worker after a slow pull":                 {restart: usual, brief: true},
		"a worker that has worked":                   {restart: usual, succeeds: true},
		"a timer":                                    {restart: policy{Delay: 10 * time.Second}, brief: true, succeeds: true},
		"nightly work":                               {restart: policy{Delay: 24 * time.Hour}, checked: true, brief: true, succeeds: true},
		"a server that is restarted only on failure": {restart: onFailure, published: true, brief: true},
		"a load test with a port":                    {restart: onFailure, published: true, succeeds: true},
		"a migration with a health check":            {restart: onFailure, checked: true, brief: true, succeeds: true},
		"work that runs once": {
			restart: policy{Condition: model.RestartNone}, checked: true, published: true, brief: true, succeeds: true,
		},
	} {
		task := model.Task{Meta: model.Meta{CreatedAt: time.Unix(0, 0), UpdatedAt: time.Unix(12, 0)}}
		task.Status.State = model.TaskComplete
		task.Spec.Restart = c.restart
		if c.checked {
			task.Spec.Health = &model.HealthCheck{Command: []string{"true"}}
		}
		if c.brief {
			task.Status.Cause.Code = model.CauseBriefRun
		}
		var service model.Service
		if c.published {
			service.Ports = []model.PortSpec{{Published: 8080, Target: 80}}
		}
		if got := Succeeded(&service, &task); got != c.succeeds {
			t.Errorf("%s: succeeded is %t", name, got)
		}
	}
}

package release

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestJudge(t *testing.T) {
	service := func(command string, force, rollout uint64, state model.UpdateState) model.Service {
		return model.Service{
			Spec:   model.ServiceSpec{Task: model.TaskSpec{Command: []string{command}, ForceUpdate: force}},
			Update: model.UpdateStatus{State: state, SpecVersion: rollout, Message: "why"},
		}
	}
	update, paused := service("new", 1, 2, model.UpdateRunning), service("new", 1, 2, model.UpdatePaused)
	rolledBack := service("old", 1, 3, model.UpdateRolledBack)
	converged := model.ServiceStatus{Converged: true}
	ofOlderManager := model.ServiceStatus{Converged: true, Problems: []model.ServiceProblem{{Reason: "why"}}}
	for what, c := range map[string]struct {
		asked, now model.Service
		status     model.ServiceStatus
		want       Outcome
	}{
		"in progress":            {update, update, model.ServiceStatus{}, Waiting},
		"paused":                 {update, paused, converged, Failed},
		"recovered from a pause": {paused, paused, converged, Done},
		"paused with old tasks":  {paused, paused, ofOlderManager, Failed},
		"rolled back":            {update, rolledBack, converged, Failed},
		"a requested rollback":   {service("old", 1, 3, model.UpdateRollingBack), rolledBack, converged, Done},
		"force is rolled back":   {update, service("new", 0, 3, model.UpdateRolledBack), converged, Failed},
		"forced again":           {update, service("new", 2, 3, model.UpdateCompleted), converged, Done},
		"replaced":               {update, service("other", 1, 3, model.UpdateCompleted), converged, Overtaken},
	} {
		if got := Judge(c.asked, c.now, c.status); got.Outcome != c.want {
			t.Errorf("%s: %v, want %v", what, got, c.want)
		}
	}
}

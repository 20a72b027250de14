package release

import (
	"testing"

	"github.com/swarmnet/swarmnet"
)

func TestJudge(t *testing.T) {
	service := func(command string, force, rollout uint64, state swarmnet.UpdateState) swarmnet.Service {
		return swarmnet.Service{
			Spec:   swarmnet.ServiceSpec{Task: swarmnet.TaskSpec{Command: []string{command}, ForceUpdate: force}},
			Update: swarmnet.UpdateStatus{State: state, SpecVersion: rollout, Message: "why"},
		}
	}
	update, paused := service("new", 1, 2, swarmnet.UpdateRunning), service("new", 1, 2, swarmnet.UpdatePaused)
	rolledBack := service("old", 1, 3, swarmnet.UpdateRolledBack)
	converged := swarmnet.ServiceStatus{Converged: true}
	ofOlderManager := swarmnet.ServiceStatus{Converged: true, Problems: []swarmnet.ServiceProblem{{Reason: "why"}}}
	for what, c := range map[string]struct {
		asked, now swarmnet.Service
		status     swarmnet.ServiceStatus
		want       Outcome
	}{
		"in progress":            {update, update, swarmnet.ServiceStatus{}, Waiting},
		"paused":                 {update, paused, converged, Failed},
		"recovered from a pause": {paused, paused, converged, Done},
		"paused with old tasks":  {paused, paused, ofOlderManager, Failed},
		"rolled back":            {update, rolledBack, converged, Failed},
		"a requested rollback":   {service("old", 1, 3, swarmnet.UpdateRollingBack), rolledBack, converged, Done},
		"force is rolled back":   {update, service("new", 0, 3, swarmnet.UpdateRolledBack), converged, Failed},
		"forced again":           {update, service("new", 2, 3, swarmnet.UpdateCompleted), converged, Done},
		"replaced":               {update, service("other", 1, 3, swarmnet.UpdateCompleted), converged, Overtaken},
	} {
		if got := Judge(c.asked, c.now, c.status); got.Outcome != c.want {
			t.Errorf("%s: %v, want %v", what, got, c.want)
		}
	}
}

package local

import (
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func TestEndOfARunThatWasNotSeenRunning(t *testing.T) {
	var never time.Time
	earlier, began, now := t0, t0.Add(time.Second), t0.Add(time.Minute)
	for name, c := range map[string]struct {
		restarting           bool
		end                  model.TaskState
		started, wantStarted time.Time
		wantCode             int
	}{
		"stopped before its start": {false, model.TaskShutdown, never, never, 143},
		"stopped after its start":  {false, model.TaskShutdown, began, began, 0},
		"rejected":                 {false, model.TaskRejected, never, never, 125},
		"short":                    {false, model.TaskComplete, began, began, 0},
		"stopped between two runs": {true, model.TaskShutdown, never, earlier, 3},
		"short, after a crash":     {true, model.TaskComplete, began, began, 0},
	} {
		sb := Sandbox{Run: 2, Sandbox: model.Sandbox{ID: "a"}}
		sb.Status.State = model.TaskStarting
		if c.restarting {
			sb.State, sb.Started, sb.Status.ExitCode = model.SandboxRestarting, earlier, 3
		}
		before := New(Env{Now: t0}).withSandbox(sb)
		after := before.ReportRun(sb.ID, sb.Run, model.TaskStatus{State: c.end}, c.started, now)
		got := after.Sandboxes[sb.ID]
		toldStart := slices.ContainsFunc(Events(before, after), func(e Event) bool { return e.Action == "start" })
		if got.Status.ExitCode != c.wantCode || !got.Started.Equal(c.wantStarted) || toldStart == c.started.IsZero() {
			t.Errorf("%s: exit status %d, started %s, event: %t", name, got.Status.ExitCode, got.Started, toldStart)
		}
	}
}

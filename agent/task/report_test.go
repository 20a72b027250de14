package task

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// An update waits for the report of a prepared or lingering task. An idle daemon's restart must cost no log entries.
func TestRestartedDaemonReportsExactlyWhatHasChanged(t *testing.T) {
	runs := executor.Status{Phase: executor.Running, PID: 7}
	ended := executor.Status{Phase: executor.Ended, ExitCode: 1}
	var (
		pulling  = Input{Image: Image{Missing: true}}
		prepared = Input{Network: true}
		running  = Input{Workload: runs}
		healthy  = Input{Workload: runs, Checked: true, Health: Healthy}
	)
	for name, c := range map[string]struct {
		before, after Input
		want          bool
	}{
		"it is prepared now":        {pulling, prepared, true},
		"it is still prepared":      {prepared, prepared, false},
		"it still runs":             {running, running, false},
		"it is not checked yet":     {healthy, Input{Workload: runs, Checked: true}, false},
		"it sends its last bytes":   {running, Input{Workload: ended, Lingers: true}, true},
		"it has ended":              {running, Input{Workload: ended}, true},
		"nothing is left of an end": {Input{Workload: ended}, Input{}, false},
	} {
		stored := model.Task{Service: "s", Slot: 1, Status: Decide(c.before).Status}
		stored.Status.At = time.Unix(1, 0)
		c.after.Told = stored.Status.State
		if got := MustReport(stored, Decide(c.after).Status, model.TaskStatus{}); got != c.want {
			t.Errorf("%s: reported: %t, want %t", name, got, c.want)
		}
	}
}

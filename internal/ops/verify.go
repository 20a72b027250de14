package ops

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const (
	// verifyPeriod is the interval between two checks of new tasks. Each check reads all tasks of the service.
	verifyPeriod = 500 * time.Millisecond
	// maxEarlyEnds is the number of failed verifications after which a command stops waiting.
	maxEarlyEnds = 3
)

// verifier checks that the tasks that a change has started keep running.
type verifier struct {
	period time.Duration
	since  uint64 // version of the spec that the change has made
	failed int
}

// verify watches the new tasks of a converged service, and reports whether they kept running. It returns an error if
// further waiting is of no use.
func (c Client) verify(ctx context.Context, v *verifier, s swarmnet.Service, w Waiting) (bool, error) {
	if v.period == 0 || s.Spec.Mode == swarmnet.External {
		return true, nil
	}
	source := TaskSource{Service: string(s.ID)}
	tasks, err := poll(ctx, c, c.Tasks, source)
	if err != nil {
		return false, err
	}
	watched, left := v.newTasks(s, tasks)
	if left <= 0 {
		return true, nil
	}
	w.Show(fmt.Sprintf("checking for %v that the new tasks keep running", left.Round(100*time.Millisecond)))
	for end := time.Now().Add(left); time.Now().Before(end); {
		wake.Sleep(ctx, min(verifyPeriod, time.Until(end)))
		if tasks, err = poll(ctx, c, c.Tasks, source); err != nil {
			return false, err
		}
		why := earlyEnd(watched, tasks)
		if why == "" {
			continue
		}
		if v.failed++; v.failed == maxEarlyEnds || s.Spec.Task.Restart.Condition == swarmnet.RestartNone {
			return false, notRunningError(s, why)
		}
		w.End(why)
		return false, nil
	}
	return true, nil
}

// newTasks returns the current tasks that the change has started, and how long to watch them. The time for which the
// managers have monitored them in an update counts.
func (v *verifier) newTasks(s swarmnet.Service, tasks []swarmnet.Task) (map[swarmnet.TaskID]bool, time.Duration) {
	ids, left := map[swarmnet.TaskID]bool{}, time.Duration(0)
	for _, t := range tasks {
		if t.SpecVersion >= v.since && t.Desired <= swarmnet.DesireRunning {
			ids[t.ID] = true
			left = max(left, v.period-max(0, s.Update.Completed.Sub(t.Meta.UpdatedAt)))
		}
	}
	return ids, left
}

// startedAndFailed reports whether the change has started a task that then failed. An older failure says nothing about
// the change, because the managers may be about to remove or replace that task.
func (v *verifier) startedAndFailed(t swarmnet.Task) bool {
	return t.SpecVersion >= v.since &&
		(t.Status.State == swarmnet.TaskFailed || t.Status.State == swarmnet.TaskRejected)
}

// earlyEnd describes a watched task that does not run, or returns "". A task that succeeds and is not restarted has
// done its job.
func earlyEnd(watched map[swarmnet.TaskID]bool, tasks []swarmnet.Task) string {
	found := 0
	for _, t := range tasks {
		if !watched[t.ID] {
			continue
		}
		found++
		done := t.Status.State == swarmnet.TaskComplete && t.Spec.Restart.Condition != swarmnet.RestartAny
		if t.Status.State != swarmnet.TaskRunning && !done {
			return fmt.Sprintf("task %s ended soon after its start: %s", t.ShortName(),
				cmp.Or(t.Status.Err, t.Status.Message, t.Status.State.String()))
		}
	}
	if found < len(watched) {
		return "a task ended soon after its start"
	}
	return ""
}

func notRunningError(s swarmnet.Service, why string) error {
	return fmt.Errorf("service %s does not keep running: %s: see `swarmnet service logs %[1]s`", s.Spec.Name, why)
}

package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// verifyPeriod is the interval at which a wait reads the nodes, or the tasks of a service that keeps failing.
	verifyPeriod = 500 * time.Millisecond
	// maxEarlyEnds is the number of failed verifications after which a command stops waiting.
	maxEarlyEnds = 3
	// keptProof is the longest verify period for a task that a change of settings keeps, unless its slot has failed.
	keptProof = 5 * time.Second
	// clockMargin is the time by which a client's clock may be ahead without taking a crash loop for a steady task.
	clockMargin = 10 * time.Minute
)

// verify watches the running tasks of a service until each has run for the verify period, and reports whether they
// have. It returns an error if further waiting is of no use.
func (w *serviceWait) verify(ctx context.Context, s Service) (bool, error) {
	if s.Spec.Mode == model.External || s.Status.Running == 0 {
		return true, nil
	}
	tasks, err := w.tasks(ctx)
	if err != nil {
		return false, err
	}
	watched, left, running := map[model.TaskID]bool{}, time.Duration(0), uint32(0)
	hosts := taskHosts{}
	for _, t := range tasks {
		if !t.Wanted() || t.Status.State != model.TaskRunning {
			continue
		}
		running++
		if lacking := w.Verify - w.proven(s.Service, t, tasks); lacking > 0 {
			watched[t.ID] = true
			left = max(left, lacking)
		}
		needsProof := watched[t.ID] || (w.Verify > 0 && w.hasStarted(t))
		hosts[t.Node] = hosts[t.Node] || needsProof
	}
	if endedSinceStatus := running < s.Status.Running; endedSinceStatus && w.Verify > 0 {
		return false, nil
	}
	if left > 0 {
		w.Show(fmt.Sprintf("checking for %v that the new tasks keep running", left.Round(100*time.Millisecond)))
	}
	// A task that ends changes the status. So the tasks are read only after a change, and at the end.
	for end := time.Now().Add(left); left > 0; {
		_, changed, err := w.next(ctx, min(left, tickPeriod))
		if err != nil {
			return false, err
		}
		left = time.Until(end)
		if !changed && left > 0 {
			continue
		}
		if steady, err := w.keepRunning(ctx, watched); !steady {
			w.service.Forget() // the next step must not wait for a change that has already happened
			return false, err
		}
	}
	return w.checkHosts(ctx, hosts), nil
}

// hasStarted reports whether the command has started a task, or has seen it start.
func (w *serviceWait) hasStarted(t model.Task) bool {
	return (!w.changed.Unchanged && t.SpecVersion >= w.asked.SpecVersion) || w.seenStarting[t.ID]
}

// proven returns the time for which a running task is known to have run.
func (w *serviceWait) proven(s model.Service, t model.Task, all []model.Task) time.Duration {
	var monitored time.Duration
	if t.Meta.Updated < s.Meta.Updated { // the times alone may be those of two leaders
		monitored = max(0, s.Update.Completed.Sub(t.Meta.UpdatedAt))
	}
	if w.hasStarted(t) {
		return monitored
	}
	age := w.began.Sub(t.Meta.UpdatedAt) // by two clocks
	followsFailure := slices.ContainsFunc(all, func(o model.Task) bool {
		return o.Status.State == model.TaskFailed && o.Slot == t.Slot && o.SpecVersion == t.SpecVersion
	})
	switch {
	case followsFailure:
		age -= clockMargin
	case w.changed.OnlySettings: // a long verify period is meant for new tasks
		age += max(0, w.Verify-keptProof)
	}
	return max(monitored, age)
}

// keepRunning reports whether the release still holds, and the watched tasks run or have succeeded.
func (w *serviceWait) keepRunning(ctx context.Context, watched map[model.TaskID]bool) (bool, error) {
	tasks, err := w.tasks(ctx)
	if err != nil {
		return false, err
	}
	// The service is read after the tasks, so that it explains a task that a rollback or another client has stopped.
	s, _, err := w.next(ctx, 0)
	if outcome := w.judge(s).Outcome; err != nil || outcome == release.Overtaken || outcome == release.Failed {
		return false, err
	}
	steady := 0
	for _, t := range tasks {
		switch {
		case !watched[t.ID]:
		case t.Status.State == model.TaskRunning && !t.Status.Ailing(), release.Succeeded(&s.Service, &t):
			steady++
		case t.StopReason != "" && !hasFailed(s.Service, t): // the managers have moved or removed it
			return false, nil
		default:
			why := cmp.Or(t.Status.Err, t.Status.Message, t.Status.State.String())
			return false, w.endedEarly(ctx, s, "task "+t.ShortName()+" ended soon after its start: "+why)
		}
	}
	if steady < len(watched) {
		return false, w.endedEarly(ctx, s, "a task ended soon after its start")
	}
	return true, nil
}

// endedEarly counts a failed verification, and returns an error after the last.
func (w *serviceWait) endedEarly(ctx context.Context, s Service, what string) error {
	w.earlyEnds++
	if w.earlyEnds < maxEarlyEnds {
		w.End(what)
		return nil
	}
	w.advice.tell(ctx, s.ID)
	return w.failure(ctx, s, "service "+s.Spec.Name+" does not keep running")
}

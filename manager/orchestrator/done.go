package orchestrator

import (
	"reflect"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A slot is done if its task has the current spec, and is ready or has succeeded. Some services are periodic work:
// their task does something, exits with 0, and is restarted after a delay, like a cron job. The spec does not say so,
// and Succeeded has to guess it.

// periodicDelay is the restart delay from which every task that exits with 0 is periodic work.
const periodicDelay = 30 * time.Second

// Succeeded reports whether a task has exited with 0 and was meant to end: it runs once, or is periodic work.
func Succeeded(s *model.Service, t *model.Task) bool {
	if t.Status.State != model.TaskComplete {
		return false
	}
	restart := t.Spec.Restart
	switch {
	case s.Spec.Mode.IsJob(), restart.Condition == model.RestartNone:
		return true
	case restart.Condition == model.RestartOnFailure:
		// Both servers and one-time work have this policy. Only a published port tells them apart, because a migration
		// often shares the health check of its application.
		return len(s.Ports) == 0 || HasWorked(t)
	case restart.Delay >= periodicDelay:
		return true
	case isServer(s, t): // it often has a short delay or limited attempts, too, so the signs below do not hold
		return false
	}
	// The signs are that the user has planned for restarts, or that the task has run long enough to have done some work.
	choseDelay := restart.Delay != model.DefaultServiceSpec().Task.Restart.Delay && restart.Delay >= time.Second
	return choseDelay || restart.MaxAttempts > 0 || HasWorked(t)
}

// HasWorked reports whether a task that has exited with 0 had run for at least the duration limits.PeriodicWork. Its node
// decides that, because the times in the state may be those of two leaders.
func HasWorked(t *model.Task) bool { return t.Status.Cause.Code != model.CauseBriefRun }

// lifetime returns the time from the planned start of a task to its end, by the managers' clocks. The planned start is
// its creation or the end of its restart delay, whichever is later.
func lifetime(t *model.Task) time.Duration {
	return min(t.Meta.UpdatedAt.Sub(t.Meta.CreatedAt), t.Meta.UpdatedAt.Sub(t.NotBefore))
}

// lastSuccess returns the task with which a slot has done its work, for good or until its next periodic run. Otherwise
// it returns nil.
func lastSuccess(s *model.Service, sl *slot) *model.Task {
	if !sl.hasCurrentTask() || slices.ContainsFunc(sl.tasks, isUp) {
		return nil
	}
	t := sl.latestTask()
	if awaitsRestart := t.Wanted() && !t.NotBefore.IsZero(); awaitsRestart {
		t = lastPeriodicRun(sl, t)
	}
	if t == nil || !Succeeded(s, t) {
		return nil
	}
	return t
}

// lastPeriodicRun returns the newest task that has the spec of next and has ended by itself, or nil. Tasks that the
// managers have stopped may lie between the two.
func lastPeriodicRun(sl *slot, next *model.Task) *model.Task {
	return sl.newestWhere(func(t *model.Task) bool {
		state := t.Status.State
		ended := state == model.TaskComplete || state == model.TaskFailed || state == model.TaskRejected
		return ended && (t.SpecVersion == next.SpecVersion || reflect.DeepEqual(t.Spec, next.Spec))
	})
}

// isSlotDone reports whether a slot has the current spec in a task that is ready, or has succeeded.
func (c *statusBuilder) isSlotDone(sl *slot) bool {
	if t := lastSuccess(&c.Service, sl); t != nil {
		return c.hasCurrentSpec(t)
	}
	return slices.ContainsFunc(sl.tasks, func(t *model.Task) bool {
		return c.countsAsRunning(t) && c.hasCurrentSpec(t) && !isUnhealthy(t) && !hasExitedAndLingers(t)
	})
}

// needsRollout reports whether a slot is not done because it has an old task, or a failing one. It is false for a slot
// that is merely starting, because that gets done even while the rollout is paused.
func (c *statusBuilder) needsRollout(sl *slot) bool {
	if c.isSlotDone(sl) {
		return false
	}
	isStuck := func(t *model.Task) bool {
		return !c.hasCurrentSpec(t) || t.Status.State.Terminal() || isUnhealthy(t)
	}
	return slices.ContainsFunc(sl.currentTasks(), isStuck) || c.lastFailure(sl, sl.latestTask()) != nil
}

// countsAsRunning reports whether a task runs and should. An unkillable task does not count, nor a service's task on a
// node that is down.
func (c *statusBuilder) countsAsRunning(t *model.Task) bool {
	return isUp(t) && !t.Status.Unkillable() && (t.Standalone() || !c.isNodeDown(t.Node))
}

// hasCurrentSpec reports whether a task has the current spec. A rollout that has paused, or has continued after
// failures, leaves older tasks behind.
func (c *statusBuilder) hasCurrentSpec(t *model.Task) bool {
	switch {
	case c.Spec.Mode.IsJob():
		return isOfLatestRun(&c.Service, t)
	case c.Update.State == model.UpdateNone, isFromRollout(&c.Service, t): // with UpdateNone, no update has begun yet
		return true
	}
	return !differsFromSpec(&c.Service, t)
}

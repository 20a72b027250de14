package orchestrator

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/model"
)

// A slot is done if its task has the current spec, and is ready or has succeeded: see release.Succeeded.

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
	if t == nil || !release.Succeeded(s, t) {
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
		return ended && (t.SpecVersion == next.SpecVersion || t.Spec.EqualExceptConstraints(next.Spec))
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
	return !c.needsNewSpec(t)
}

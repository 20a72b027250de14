package orchestrator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/model"
)

// explainSlot adds the reason why a slot is not done.
func (c *statusBuilder) explainSlot(sl *slot) {
	if !sl.hasCurrentTask() || len(c.out.Problems) == maxProblems { // the advice for a lost task costs a trial
		return
	}
	t := sl.latestTask()
	lost := sl.newestWhere(func(o *model.Task) bool {
		awaited := o == t || o.OnNodeLoss() != model.NodeLossReplace // otherwise the slot has gone on without it
		return awaited && c.isNodeDown(o.Node) && !o.Status.State.Terminal()
	})
	unkillable := sl.newestWhere(func(o *model.Task) bool { return o.Status.Unkillable() })
	replacesOldTasks := isUpdating(&c.Service) || c.Spec.Mode.IsJob()
	switch {
	case !c.hasCurrentSpec(t) && (replacesOldTasks || c.countsAsRunning(t)):
		// The task is outdated, and either works or is about to be replaced by an update or a job's new run. So its
		// other faults are not reported.
		c.explainOutdated(t)
	case lost != nil:
		err := c.lostError(lost, c.nodeName(lost.Node))
		c.addTaskProblem(lost, err.Error(), model.CauseOf(err), asFailure)
	case unkillable != nil && !c.countsAsRunning(t):
		c.addTaskProblem(unkillable, unkillable.Status.Err, unkillable.Status.Cause, asFailure)
	case c.countsAsRunning(t) && !isUnhealthy(t):
		c.addSidecarProblem(t)
	case lastSuccess(&c.Service, sl) == nil: // otherwise the slot has done its work, and has no problem
		c.explainStart(sl, t)
	}
}

// explainOutdated adds a problem if the rollout of a global service cannot reach a node.
func (c *statusBuilder) explainOutdated(t *model.Task) {
	switch n := c.node(t.Node); {
	case t.Slot != 0 || n == nil: // the rollout will reach it
	case n.Spec.Availability == model.AvailabilityPause:
		c.addTaskProblem(t, "its node is paused, so the task is not replaced", model.Cause{}, asWait)
	case isDrainedOrShuttingDown(n):
		c.addTaskProblem(t, "its node is being drained, and the old task stops last", model.Cause{}, asWait)
	}
}

// explainStart adds the reason why the newest task of a slot is not ready. If it has no error yet, that is the failure
// of the task before it.
func (c *statusBuilder) explainStart(sl *slot, t *model.Task) {
	why := t.Status.Why()
	failed := c.lastFailure(sl, t)
	hasFailed := failed != nil && why.Code != model.CausePulling // a pull in progress is reported instead
	leaving := sl.newestWhere(func(o *model.Task) bool {
		return isToldToStop(o) && o.Status.State == model.TaskRunning
	})
	// NotBefore is the end of a restart delay. A task with DesireReady is prepared, but may not start yet.
	awaitsRestart := hasFailed && !t.NotBefore.IsZero()
	awaitsOld := leaving != nil && t.Desired == model.DesireReady && !awaitsRestart
	delay := cmp.Or(c.Spec.DrainDelay, c.Spec.DefaultDrainDelay())
	switch {
	case why.Code == model.CauseNoTunnel:
		c.addTaskProblem(t, t.Status.Message, why, asFailure)
	case why.Code == model.CauseSecondWriter:
		c.addWriterProblem(t, why)
	case t.Status.State == model.TaskPreparing && t.Status.HeldUp():
		// Its node holds it back, for a user's decision or a missing volume. Nodes send no advice, so OrFrom parses
		// that from the message.
		why.Advice = model.Cause{}.OrFrom(t.Status.Message).Advice
		c.addTaskProblem(t, t.Status.Message, why, asFailure)
	case t.Status.State < model.TaskAssigned && t.Status.Message != "":
		// The planners cannot place it. That is a failure, unless the cause is CausePassing: a wait that ends by itself.
		c.addTaskProblem(t, t.Status.Message, why, why.Code != model.CausePassing)
	case awaitsOld && leaving.Desired == model.DesireDraining && delay > model.NoDrainDelay:
		c.addTaskProblem(t, fmt.Sprintf("the task before it drains (--drain-delay %s)", delay), why, asWait)
	case awaitsOld && isPrepared(t):
		grace := cmp.Or(leaving.Spec.StopGracePeriod, model.DefaultStopGracePeriod)
		c.addTaskProblem(t, fmt.Sprintf("the task before it is stopping (--stop-grace-period %s)", grace), why, asWait)
	case hasFailed && isExcusedFailure(sl.tasks, failed):
		c.addProblem(model.ServiceProblem{
			Reason: "trying again after a fault of node " + c.nodeName(failed.Node) + ": " + failed.Status.Err,
			// CausePassing marks a wait that ends by itself. It has no subject.
			Cause: model.CausePassing.Of(""), Task: t.ID, TaskName: t.Name(), TaskState: model.TaskPending,
		})
	case hasFailed:
		c.addTaskProblem(failed, cmp.Or(failed.Status.Err, "exit status 0"), failed.Status.Why(), asFailure)
	default:
		message := cmp.Or(t.Status.Message, "the task is "+t.Status.State.String())
		c.addTaskProblem(t, message, why, t.Status.State.Terminal()) // a failure if it has ended, and otherwise a wait
	}
}

// lastFailure returns the newest failed task of a slot that says something about t, or nil. A success or a rollout
// outweighs the failures before it.
func (c *statusBuilder) lastFailure(sl *slot, t *model.Task) *model.Task {
	last := sl.newestWhere(func(o *model.Task) bool {
		return o.Status.Err != "" || o.Status.State == model.TaskComplete
	})
	if last == nil || release.Succeeded(&c.Service, last) {
		return nil
	}
	if c.Update.State != model.UpdateNone && isFromRollout(&c.Service, t) != isFromRollout(&c.Service, last) {
		return nil
	}
	return last
}

// newestWhere returns the newest task of a slot that meets a condition, or nil.
func (sl *slot) newestWhere(condition func(*model.Task) bool) *model.Task {
	for _, t := range slices.Backward(sl.tasks) {
		if condition(t) {
			return t
		}
	}
	return nil
}

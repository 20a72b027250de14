package orchestrator

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A job has slots like any service. A finished slot keeps its last task, or is only counted in Service.Finished. A
// change that would replace tasks begins a new run of the job, in which all slots work again. There is no rollout,
// because going back would repeat an old run. A change of only the constraints continues the run: see KeepsRun.
//
// The command `swarmnet service run` is something else: it creates a one-off job (Spec.IsRun), which runonce.go
// handles.

// isOfLatestRun reports whether a task belongs to a job's latest run. Update.SpecVersion is the version with which
// that run began. The spec may have changed since, in ways that replace no task.
func isOfLatestRun(s *model.Service, t *model.Task) bool {
	return t.SpecVersion >= s.Update.SpecVersion
}

// jobSlots returns the slots 1 to Replicas, except for those in Service.Finished. It removes the tasks of all slots
// that it does not return.
func (s *servicePlanner) jobSlots(all []*slot) []*slot {
	out := make([]*slot, s.Spec.Replicas)
	for _, sl := range all {
		if sl.number > s.Spec.Replicas {
			s.clearSlot(sl)
		} else {
			out[sl.number-1] = sl
		}
	}
	// This filters out in place. finished has ascending ranges of slot numbers, and the loop drops each once it is past
	// it.
	open, finished := out[:0], s.Finished
	for i, sl := range out {
		number := uint32(i + 1)
		if len(finished) > 0 && finished[0].Last < number {
			finished = finished[1:]
		}
		// Only the first of the remaining ranges may contain this number.
		if len(finished) == 0 || number < finished[0].First {
			open = append(open, cmp.Or(sl, &slot{number: number}))
		} else if sl != nil {
			s.clearSlot(sl)
		}
	}
	return open
}

// outcome is the result of a slot of a job. trimFinished deletes the tasks of slots with a lower value first.
type outcome int

const (
	unfinished outcome = iota
	ofEarlierRun
	success
	failure
)

// outcomeOf returns the result of a slot, once that can no longer change.
func (s *servicePlanner) outcomeOf(sl *slot) outcome {
	switch current := sl.currentTasks(); {
	case len(sl.tasks) == 0 || s.isSlotActive(sl) || slices.ContainsFunc(sl.tasks, s.blocksSuccessor):
		return unfinished // it has yet to start, or a task may still run
	case len(current) == 0 && !isOfLatestRun(&s.Service, sl.tasks[len(sl.tasks)-1]):
		return ofEarlierRun
	case len(current) != 1:
		return unfinished // its task was stopped, or is being replaced
	case s.hasJobSlotSucceeded(sl):
		return success
	case limits.RetriesLater(current[0].Spec.Restart):
		return unfinished // it has used up its attempts, but gets more when the restart window has moved on
	}
	return failure
}

// trimFinished deletes the tasks of a replicated job's finished slots, except for limits.JobHistory slots. RemoveTask
// records each such slot in Service.Finished.
func (s *servicePlanner) trimFinished(slots []*slot) {
	if len(slots) <= limits.JobHistory || s.Spec.Mode.PerNode() {
		return
	}
	type result struct {
		*slot
		outcome  outcome
		revision uint64
	}
	var all []result
	for _, sl := range slots {
		if o := s.outcomeOf(sl); o != unfinished {
			all = append(all, result{sl, o, sl.tasks[len(sl.tasks)-1].Meta.Updated})
		}
	}
	slices.SortStableFunc(all, func(a, b result) int {
		return cmp.Or(cmp.Compare(a.outcome, b.outcome), cmp.Compare(a.revision, b.revision))
	})
	for _, r := range all[:max(len(all)-limits.JobHistory, 0)] {
		for _, t := range r.tasks {
			s.draft.Do(state.RemoveTask{ID: t.ID})
		}
	}
}

// hasJobSlotSucceeded reports whether a slot of a job has done its part of the latest run. A task also counts if its
// process has exited, and only its network lingers to send the last bytes. A failed task never lingers.
func (s *servicePlanner) hasJobSlotSucceeded(sl *slot) bool {
	return s.Spec.Mode.IsJob() && sl != nil && slices.ContainsFunc(sl.currentTasks(), func(t *model.Task) bool {
		return (t.Status.State == model.TaskComplete || hasExitedAndLingers(t)) && isOfLatestRun(&s.Service, t)
	})
}

// planJob stops the tasks of earlier runs, and starts as many slots as may work at the same time.
func (s *servicePlanner) planJob(slots []*slot) {
	s.rollout = &rollout{} // reconcileSlot needs one
	// free counts the slots that may still begin. A MaxConcurrent of 0 means all.
	free := int(cmp.Or(s.Spec.MaxConcurrent, uint32(len(slots))))
	for _, sl := range slots {
		for i, t := range sl.tasks {
			if !isToldToStop(t) && (!isOfLatestRun(&s.Service, t) || s.mustRestartElsewhere(t)) && !s.draft.Full() {
				s.stopTask(t)
				sl.tasks[i] = s.view.Task(t.ID) // with its new desired state
			}
		}
		if s.isSlotActive(sl) {
			free--
		}
	}
	for _, sl := range slots {
		switch {
		case sl.takesNoNewTask || s.draft.Full(): // its node takes no task now, or the rest is left to the next plan
		case sl.hasCurrentTask() || s.isSlotActive(sl):
			s.planSlot(sl)
		case free > 0:
			free--
			s.planSlot(sl)
		}
	}
	// The update of a job is complete as soon as the new run has begun.
	if s.isUpdating() && !s.draft.Full() {
		status := s.Update
		status.State, status.Message, status.Completed = model.UpdateCompleted, "the job runs again", s.now
		s.draft.Do(state.SetUpdateStatus{ID: s.ID, Version: s.SpecVersion, Status: status})
	}
}

// isSlotActive reports whether a slot has a task that has not ended, or one that will be restarted.
func (s *servicePlanner) isSlotActive(sl *slot) bool {
	return slices.ContainsFunc(sl.tasks, func(t *model.Task) bool {
		if !t.Status.State.Terminal() {
			return true
		}
		return !isToldToStop(t) && s.willRestart(sl, t)
	})
}

// countJob fills in the numbers of a job's tasks, and reports whether every slot has succeeded. If the others have
// failed for good, it adds problems that say so.
func (c *statusBuilder) countJob() (done bool) {
	var failed []*model.Task
	var deletedFailures uint32 // of the slots whose tasks were deleted
	for _, f := range c.Finished {
		if f.Failed {
			deletedFailures += f.Last - f.First + 1
		} else {
			c.out.Completed += f.Last - f.First + 1
		}
	}
	slotsWithTask := 0
	slots := slotsOf(slices.Values(c.tasks))
	for _, sl := range slots {
		current := sl.currentTasks()
		// The only task of `service run` has the result, even if it was told to stop.
		if c.Spec.IsRun() {
			current = sl.tasks
		}
		if len(current) == 0 || sl.number > c.Spec.Replicas {
			continue
		}
		t := current[len(current)-1]
		// A global job, whose slots have the number 0, skips a node that is down and has not begun the latest run.
		if sl.number == 0 && c.isNodeDown(t.Node) && !isOfLatestRun(&c.Service, t) {
			continue
		}
		slotsWithTask++
		switch {
		case !isOfLatestRun(&c.Service, t): // the slot has yet to begin
		case c.countsAsRunning(t):
			c.out.Running++
		case release.Succeeded(&c.Service, t):
			c.out.Completed++
		case t.Status.State.Terminal() && !policyRestarts(&c.Service, sl.tasks, t, t.Meta.UpdatedAt):
			failed = append(failed, t)
		}
	}
	c.out.Updated, c.out.Desired = c.out.Running, c.Spec.Replicas // Running counts only tasks of the latest run
	if c.Spec.Mode.PerNode() {
		c.out.Desired = uint32(slotsWithTask)
		if slotsWithTask == 0 {
			c.addProblem(model.ServiceProblem{Reason: noNodeReason})
			return false
		}
	}
	if c.out.Completed+deletedFailures+uint32(len(failed)) < c.out.Desired {
		for _, sl := range slots {
			c.explainSlot(sl)
		}
		return false
	}
	for _, t := range failed {
		why := cmp.Or(t.Status.Err, "its task is "+t.Status.State.String())
		c.addTaskProblem(t, model.JobFailed+": "+why, model.CauseJobFailed.Of(why), asFailure)
	}
	// One problem stands for all failed slots whose tasks were deleted.
	if i := slices.IndexFunc(c.Finished, func(f model.FinishedSlots) bool { return f.Failed }); i >= 0 {
		const why = "its tasks are no longer stored"
		c.addProblem(model.ServiceProblem{
			Reason: model.JobFailed + ": " + why, Cause: model.CauseJobFailed.Of(why), Failed: true,
			TaskName: fmt.Sprint(c.Spec.Name, ".", c.Finished[i].First),
		})
		return false
	}
	return len(failed) == 0 && !isUpdating(&c.Service)
}

// KeepsRun reports whether a job continues its run when it gets a spec, although that changes its tasks. It does if
// only their constraints change. A job that has failed runs again, because other nodes may be the fix.
func KeepsRun(v *state.State, job model.Service, next model.ServiceSpec) bool {
	was := job.Spec
	if !was.Mode.IsJob() || was.Task.SameConstraints(next.Task) || v.Level() < model.DataLevel {
		return false
	}
	samePorts := was.PublishesIngress() == next.PublishesIngress() &&
		slices.Equal(model.HostPorts(was.Ports), model.HostPorts(next.Ports))
	if !was.Task.EqualExceptConstraints(next.Task) || !reflect.DeepEqual(was.Networks, next.Networks) || !samePorts {
		return false
	}
	hasFailed := func(t *model.Task) bool {
		state := t.Status.State
		ended := state == model.TaskFailed || state == model.TaskRejected
		return ended && !isToldToStop(t) && isOfLatestRun(&job, t)
	}
	return !slices.ContainsFunc(slices.Collect(v.Shared().TasksByService(job.ID)), hasFailed) &&
		!slices.ContainsFunc(job.Finished, func(f model.FinishedSlots) bool { return f.Failed })
}

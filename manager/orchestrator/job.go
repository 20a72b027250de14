package orchestrator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/state"
)

// A job has slots like any service. Each keeps its last task, or is counted in Service.Finished. A change that would
// replace tasks begins a new run. There is no rollout, because going back would repeat an old run.

// ofRun reports whether a task belongs to a job's present run.
func ofRun(s *swarmnet.Service, t *swarmnet.Task) bool { return t.SpecVersion >= s.Update.SpecVersion }

// numbered returns the slots 1 to Replicas without those in Service.Finished, and clears the others.
func (s *service) numbered(all []*slot) []*slot {
	out := make([]*slot, s.Spec.Replicas)
	for _, sl := range all {
		if sl.number > s.Spec.Replicas {
			s.clear(sl)
		} else {
			out[sl.number-1] = sl
		}
	}
	open, finished := out[:0], s.Finished
	for i, sl := range out {
		number := uint32(i + 1)
		if len(finished) > 0 && finished[0].Last < number {
			finished = finished[1:]
		}
		if len(finished) == 0 || number < finished[0].First {
			open = append(open, cmp.Or(sl, &slot{number: number}))
		} else if sl != nil {
			s.clear(sl)
		}
	}
	return open
}

// outcome is the result of a slot of a job. The tasks of a slot with a higher one are kept longer.
type outcome int

const (
	unfinished outcome = iota
	ofEarlierRun
	success
	failure
)

func (s *service) outcome(sl *slot) outcome {
	switch current := sl.current(); {
	case len(sl.tasks) == 0 || s.works(sl) || slices.ContainsFunc(sl.tasks, s.blocksSuccessor):
	case len(current) == 0 && !ofRun(&s.Service, sl.tasks[len(sl.tasks)-1]):
		return ofEarlierRun
	case len(current) != 1:
	case s.succeeded(sl):
		return success
	case !limits.RetriesLater(current[0].Spec.Restart):
		return failure
	}
	return unfinished
}

// trimFinished deletes the tasks of a replicated job's finished slots, except for limits.JobHistory slots. The state
// then counts them.
func (s *service) trimFinished(slots []*slot) {
	if len(slots) <= limits.JobHistory || s.Spec.Mode.PerNode() || s.d.View().Level() < swarmnet.CountingLevel {
		return
	}
	type result struct {
		*slot
		outcome  outcome
		revision uint64
	}
	var all []result
	for _, sl := range slots {
		if o := s.outcome(sl); o != unfinished {
			all = append(all, result{sl, o, sl.tasks[len(sl.tasks)-1].Meta.Updated})
		}
	}
	slices.SortStableFunc(all, func(a, b result) int {
		return cmp.Or(cmp.Compare(a.outcome, b.outcome), cmp.Compare(a.revision, b.revision))
	})
	for _, r := range all[:max(len(all)-limits.JobHistory, 0)] {
		for _, t := range r.tasks {
			s.d.Do(state.RemoveTask{ID: t.ID})
		}
	}
}

// succeeded reports whether a slot of a job has done its part of the present run.
func (s *service) succeeded(sl *slot) bool {
	return s.Spec.Mode.IsJob() && sl != nil && slices.ContainsFunc(sl.current(), func(t *swarmnet.Task) bool {
		return (t.Status.State == swarmnet.TaskComplete || lingers(t)) && ofRun(&s.Service, t)
	})
}

// runJob stops the tasks of earlier runs, and starts as many slots as may work at the same time.
func (s *service) runJob(slots []*slot) {
	s.roll = &rollout{}
	free := int(cmp.Or(s.Spec.MaxConcurrent, uint32(len(slots))))
	for _, sl := range slots {
		for i, t := range sl.tasks {
			if t.Desired <= swarmnet.DesireRunning && !ofRun(&s.Service, t) && !s.d.Full() {
				s.stop(t)
				sl.tasks[i] = s.view.Task(t.ID)
			}
		}
		if s.works(sl) {
			free--
		}
	}
	for _, sl := range slots {
		switch {
		case sl.frozen || s.d.Full():
		case sl.hasCurrent() || s.works(sl):
			s.reconcile(sl)
		case free > 0:
			free--
			s.reconcile(sl)
		}
	}
	if s.updating() && !s.d.Full() {
		status := s.Update
		status.State, status.Message, status.Completed = swarmnet.UpdateCompleted, "the job runs again", s.now
		s.d.Do(state.SetUpdateStatus{ID: s.ID, Version: s.SpecVersion, Status: status})
	}
}

// works reports whether a slot has a task that has not ended, or one that will be restarted.
func (s *service) works(sl *slot) bool {
	return slices.ContainsFunc(sl.tasks, func(t *swarmnet.Task) bool {
		return !t.Status.State.Terminal() ||
			t.Desired <= swarmnet.DesireRunning && s.restarts(sl, t)
	})
}

// countJob reports whether every slot of a job has succeeded. If the others have failed for good, the problems say so.
func (c *convergence) countJob() (done bool) {
	var failed []*swarmnet.Task
	var countedFailures uint32
	for _, f := range c.Finished {
		if f.Failed {
			countedFailures += f.Last - f.First + 1
		} else {
			c.out.Completed += f.Last - f.First + 1
		}
	}
	places := 0
	slots := slotsOf(slices.Values(c.tasks))
	for _, sl := range slots {
		current := sl.current()
		if c.Spec.IsRun() { // even a stopped task is its last
			current = sl.tasks
		}
		if len(current) == 0 || sl.number > c.Spec.Replicas {
			continue
		}
		t := current[len(current)-1]
		if sl.number == 0 && c.down(t.Node) && !ofRun(&c.Service, t) {
			continue
		}
		places++
		switch {
		case !ofRun(&c.Service, t):
		case c.runs(t):
			c.out.Running++
		case Succeeded(&c.Service, t):
			c.out.Completed++
		case t.Status.State.Terminal() && !restarts(&c.Service, sl.tasks, t, t.Meta.UpdatedAt):
			failed = append(failed, t)
		}
	}
	c.out.Updated, c.out.Desired = c.out.Running, c.Spec.Replicas
	if c.Spec.Mode.PerNode() {
		c.out.Desired = uint32(places)
		if places == 0 {
			c.problem(swarmnet.ServiceProblem{Reason: noNode})
			return false
		}
	}
	if c.out.Completed+countedFailures+uint32(len(failed)) < c.out.Desired {
		for _, sl := range slots {
			c.explain(sl)
		}
		return false
	}
	for _, t := range failed {
		why := cmp.Or(t.Status.Err, "its task is "+t.Status.State.String())
		c.taskProblem(t, swarmnet.JobFailed+": "+why, swarmnet.CauseJobFailed.Of(why), true)
	}
	if i := slices.IndexFunc(c.Finished, func(f swarmnet.FinishedSlots) bool { return f.Failed }); i >= 0 {
		const why = "its tasks are no longer stored"
		c.problem(swarmnet.ServiceProblem{
			Reason: swarmnet.JobFailed + ": " + why, Cause: swarmnet.CauseJobFailed.Of(why), Failed: true,
			TaskName: fmt.Sprint(c.Spec.Name, ".", c.Finished[i].First),
		})
		return false
	}
	return len(failed) == 0 && !updating(&c.Service)
}

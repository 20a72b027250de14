package ops

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/model"
)

// GaveUp reports whether work that runs once has failed, and will not be tried again by itself.
func (s Service) GaveUp() bool {
	if s.Spec.Mode.IsJob() {
		return release.JobFailure(s.Status) != nil
	}
	runsOnce := s.Spec.Task.Restart.Condition == model.RestartNone && ownlabels.AsCompose(s.Spec)
	return runsOnce && s.Status.Running == 0 && s.hasProblemIn(model.TaskFailed)
}

// NeedsRetry reports whether a command that asks for the service's release again must force an update to reach it.
// Apart from GaveUp, a task that has run and failed is not retried against its restart policy.
func (c Client) NeedsRetry(ctx context.Context, s Service) bool {
	restart := s.Spec.Task.Restart
	limited := restart.Condition == model.RestartNone || restart.MaxAttempts > 0
	switch {
	case s.GaveUp():
		return true
	case slices.ContainsFunc(s.Status.Problems, isAiling): // it may be importing data, and must not be interrupted
		return false
	case limited && c.hasFailedForGood(ctx, s):
		return false
	case release.Halted(s.Service, s.Status):
		return true
	}
	// Other slots that could not start try again by themselves, and the healthy tasks need not restart for them.
	nothingToLose := s.Status.Running+s.Status.Completed == 0
	staysDown := (limited || restart.Delay >= leastPatience) && !s.Spec.Mode.IsJob()
	return s.Update.Settled() && s.hasProblemIn(model.TaskRejected) && (nothingToLose || staysDown)
}

// hasFailedForGood reports whether a task of the last rollout has failed without a successor. If the tasks cannot be
// read, it assumes so, because a retry cannot be taken back.
func (c Client) hasFailedForGood(ctx context.Context, s Service) bool {
	if !s.hasProblemIn(model.TaskFailed) {
		return false
	}
	tasks, err := c.Tasks(ctx, TaskSource{Service: string(s.ID), withoutSpecs: true})
	return err != nil || slices.ContainsFunc(tasks, func(t model.Task) bool {
		isLast := t.Desired <= model.DesireRunning && t.SpecVersion >= s.Update.SpecVersion
		return isLast && t.Status.State == model.TaskFailed
	})
}

func (s Service) hasProblemIn(state model.TaskState) bool {
	return slices.ContainsFunc(s.Status.Problems, func(p model.ServiceProblem) bool { return p.TaskState == state })
}

// isAiling reports whether a task fails its health check, and keeps running.
func isAiling(p model.ServiceProblem) bool {
	return p.Cause.Code == model.CauseUnhealthy && !p.TaskState.Terminal()
}

package ops

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/spec/release"
)

// GaveUp reports whether work that runs once has failed, and will not be tried again by itself.
func (s Service) GaveUp() bool {
	if s.Spec.Mode.IsJob() {
		return release.JobFailure(s.Status) != nil
	}
	runsOnce := s.Spec.Task.Restart.Condition == swarmnet.RestartNone && ownlabels.AsCompose(s.Spec)
	return runsOnce && s.Status.Running == 0 && s.hasProblemIn(swarmnet.TaskFailed)
}

// NeedsRetry reports whether a command that asks for the service's release again must force an update to reach it.
// Apart from GaveUp, a task that has run and failed is not retried against its restart policy.
func (s Service) NeedsRetry() bool {
	restart := s.Spec.Task.Restart
	limited := restart.Condition == swarmnet.RestartNone || restart.MaxAttempts > 0
	switch {
	case s.GaveUp():
		return true
	case limited && s.hasProblemIn(swarmnet.TaskFailed):
		return false
	case release.Halted(s.Service, s.Status):
		return true
	}
	// Other slots that could not start try again by themselves, and the healthy tasks need not restart for them.
	nothingToLose := s.Status.Running+s.Status.Completed == 0
	staysDown := limited && !s.Spec.Mode.IsJob()
	return s.Update.Settled() && s.hasProblemIn(swarmnet.TaskRejected) && (nothingToLose || staysDown)
}

func (s Service) hasProblemIn(state swarmnet.TaskState) bool {
	return slices.ContainsFunc(s.Status.Problems, func(p swarmnet.ServiceProblem) bool { return p.TaskState == state })
}

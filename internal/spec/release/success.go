package release

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Some services are periodic work: their task does something, exits with 0, and is restarted after a delay, like a cron
// job. The spec does not say so, and Succeeded has to guess it.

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
	case IsServer(s, t): // it often has a short delay or limited attempts, too, so the signs below do not hold
		return false
	}
	// The signs are that the user has planned for restarts, or that the task has run long enough to have done some work.
	choseDelay := restart.Delay != model.DefaultServiceSpec().Task.Restart.Delay && restart.Delay >= time.Second
	return choseDelay || restart.MaxAttempts > 0 || HasWorked(t)
}

// HasWorked reports whether a task that has exited with 0 had run for at least the duration limits.PeriodicWork. Its node
// decides that, because the times in the state may be those of two leaders.
func HasWorked(t *model.Task) bool { return t.Status.Cause.Code != model.CauseBriefRun }

// IsServer reports whether a task has a published port or a health check, and so is not meant to exit.
func IsServer(s *model.Service, t *model.Task) bool {
	checked := t.Spec.Health != nil && (t.Spec.Health.TCPPort != 0 || len(t.Spec.Health.Command) > 0)
	return len(s.Ports) > 0 || checked
}

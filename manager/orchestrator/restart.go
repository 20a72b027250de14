package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// These bound the back-off after a task that did not get its image. It doubles with each such task of a slot.
const (
	minPullBackoff = 2 * time.Second
	maxPullBackoff = 5 * time.Minute
)

// restartTime returns the earliest start for the successor of a task that has ended. The zero time means at once. It
// returns false if the task gets no successor.
//
// A slot's first few failures through faults of different nodes are excused: they do not count, and another node gets a
// try (faultynode.go).
func (s *servicePlanner) restartTime(sl *slot, t *model.Task) (time.Time, bool) {
	switch {
	case s.wasStoppedByHostShutdown(t): // its host has shut down before it could move
		return time.Time{}, true
	case !s.willRestart(sl, t):
		return time.Time{}, false
	case endedWithNode(t), isExcusedFailure(sl.tasks, t):
		return time.Time{}, true // the task itself did not fail, and another node may run it
	case failedByNode(t):
		// The node is at fault, but the failure is not excused. The minimum back-off keeps the slot from spinning here, too.
		return t.Meta.UpdatedAt.Add(max(minPullBackoff, t.Spec.Restart.Delay)), true
	case lacksImage(t):
		return t.Meta.UpdatedAt.Add(pullBackoff(sl, t)), true
	}
	return t.Meta.UpdatedAt.Add(t.Spec.Restart.Delay), true
}

// pullBackoff returns the restart delay after a task that did not get its image. It doubles with each other such task
// of the slot.
func pullBackoff(sl *slot, t *model.Task) time.Duration {
	backoff := max(minPullBackoff, t.Spec.Restart.Delay)
	for _, o := range sl.tasks {
		if o.ID != t.ID && o.SpecVersion == t.SpecVersion && lacksImage(o) && backoff < maxPullBackoff {
			backoff *= 2
		}
	}
	return max(t.Spec.Restart.Delay, min(backoff, maxPullBackoff))
}

// isRestartDelayOver reports whether a successor has waited for its restart delay.
func (s *servicePlanner) isRestartDelayOver(t *model.Task) bool {
	// If the clock was set back between the plan and its commit, NotBefore is too late. So the delay also counts from
	// the successor's last change. This cannot shorten a pull back-off, which is over before maintainTask creates the
	// successor.
	return s.hasPassed(t.NotBefore) || s.hasPassed(t.Meta.UpdatedAt.Add(t.Spec.Restart.Delay))
}

// willRestart is policyRestarts at the time of the plan. If the answer is no, it sets a timer for the moment when an
// attempt leaves the policy's window.
func (s *servicePlanner) willRestart(sl *slot, t *model.Task) bool {
	if policyRestarts(&s.Service, sl.tasks, t, s.now) {
		return true
	}
	if policy := t.Spec.Restart; policy.Window > 0 && policy.MaxAttempts > 0 {
		for _, o := range sl.tasks {
			for _, a := range o.CountedAttempts(s.now) {
				s.planAgainAt(a.Last.Add(policy.Window))
			}
		}
	}
	return false
}

// policyRestarts reports whether the restart policy gives a successor to t, which has ended. slot has all tasks of its
// slot.
func policyRestarts(s *model.Service, slot []*model.Task, t *model.Task, now time.Time) bool {
	policy := t.Spec.Restart
	onlyFailed := policy.Condition == model.RestartOnFailure || s.Spec.Mode.IsJob()
	switch {
	case s.Spec.IsRun(): // the one-off job of `service run`
		return false
	case isExcusedFailure(slot, t):
		return true
	case policy.Condition == model.RestartNone, onlyFailed && t.Status.State == model.TaskComplete:
		return false
	case endedWithNode(t), policy.MaxAttempts == 0: // 0 means no limit
		return true
	}
	var ended uint64
	for _, o := range slot {
		if o.SpecVersion != t.SpecVersion {
			continue
		}
		// A task inherits the attempts of the slot's deleted tasks, in entries with a Count each. The last entry is its
		// own attempt, which is dropped if it is excused.
		attempts := o.CountedAttempts(now)
		if len(attempts) > 0 && isExcusedFailure(slot, o) {
			attempts = attempts[:len(attempts)-1]
		}
		for _, a := range attempts {
			ended += a.Count
		}
	}
	return ended <= uint64(policy.MaxAttempts) // the first start is no restart
}

// endedWithNode reports whether a task has ended only because its node was lost or has restarted.
func endedWithNode(t *model.Task) bool {
	return t.Status.State == model.TaskOrphaned || t.Status.Why().Code == model.CauseNodeRestarted
}

func lacksImage(t *model.Task) bool {
	return t.Status.State == model.TaskRejected && t.Status.Why().Code == model.CauseImage
}

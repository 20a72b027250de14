package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet"
)

// These bound the pause after a task that did not get its image. It doubles with each such task of a slot.
const (
	leastPullPause = 2 * time.Second
	mostPullPause  = 5 * time.Minute
)

// restart reports whether a task that has ended gets a successor, and from which time on.
func (s *service) restart(sl *slot, t *swarmnet.Task) (time.Time, bool) {
	switch {
	case s.missedItsTurn(t):
		return time.Time{}, true
	case !s.restarts(sl, t):
		return time.Time{}, false
	case endedWithNode(t), excused(sl.tasks, t):
		return time.Time{}, true // the task itself did not fail
	case failedByNode(t):
		return t.Meta.UpdatedAt.Add(max(leastPullPause, t.Spec.Restart.Delay)), true
	case !lacksImage(t):
		return t.Meta.UpdatedAt.Add(t.Spec.Restart.Delay), true
	}
	pause := max(leastPullPause, t.Spec.Restart.Delay)
	for _, o := range sl.tasks {
		if o.ID != t.ID && o.SpecVersion == t.SpecVersion && lacksImage(o) && pause < mostPullPause {
			pause *= 2
		}
	}
	return t.Meta.UpdatedAt.Add(max(t.Spec.Restart.Delay, min(pause, mostPullPause))), true
}

// delayOver reports whether the restart delay of a task has passed. NotBefore is too late if the clock was set back
// between the plan and its commit.
func (s *service) delayOver(t *swarmnet.Task) bool {
	return s.reached(t.NotBefore) || s.reached(t.Meta.UpdatedAt.Add(t.Spec.Restart.Delay))
}

// restarts is like the function of that name. After a refusal it asks for another look when an attempt leaves the
// window.
func (s *service) restarts(sl *slot, t *swarmnet.Task) bool {
	if restarts(&s.Service, sl.tasks, t, s.now) {
		return true
	}
	if policy := t.Spec.Restart; policy.Window > 0 && policy.MaxAttempts > 0 {
		for _, o := range sl.tasks {
			for _, a := range o.CountedAttempts(s.now) {
				s.reached(a.Last.Add(policy.Window))
			}
		}
	}
	return false
}

// restarts reports whether the policy gives a successor to t, which has ended. slot has all tasks of its slot.
func restarts(s *swarmnet.Service, slot []*swarmnet.Task, t *swarmnet.Task, now time.Time) bool {
	policy := t.Spec.Restart
	onlyFailed := policy.Condition == swarmnet.RestartOnFailure || s.Spec.Mode.IsJob()
	switch {
	case s.Spec.IsRun():
		return false
	case excused(slot, t):
		return true
	case policy.Condition == swarmnet.RestartNone, onlyFailed && t.Status.State == swarmnet.TaskComplete:
		return false
	case endedWithNode(t), policy.MaxAttempts == 0:
		return true
	}
	var ended uint64
	for _, o := range slot {
		if o.SpecVersion != t.SpecVersion {
			continue
		}
		attempts := o.CountedAttempts(now)
		if len(attempts) > 0 && excused(slot, o) {
			attempts = attempts[:len(attempts)-1] // its own is the last
		}
		for _, a := range attempts {
			ended += a.Count
		}
	}
	return ended <= uint64(policy.MaxAttempts)
}

func endedWithNode(t *swarmnet.Task) bool {
	return t.Status.State == swarmnet.TaskOrphaned || t.Status.Why().Code == swarmnet.CauseNodeRestarted
}

func lacksImage(t *swarmnet.Task) bool {
	return t.Status.State == swarmnet.TaskRejected && t.Status.Why().Code == swarmnet.CauseImage
}

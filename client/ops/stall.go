package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// DefaultTimeout is the default of Client.Timeout. It outlasts model.DaemonStopWait, after which a stopped daemon's
	// node is down.
	DefaultTimeout = 2 * time.Minute
	// longestWork bounds one step of a task, such as a pull or the run of a job, beyond the times in its spec.
	longestWork = time.Hour
)

// Limit returns the time without progress after which a wait fails.
func (c Client) Limit() time.Duration { return cmp.Or(c.Timeout, DefaultTimeout) }

// NoProgress returns the reason for a wait that has reached its limit.
func (c Client) NoProgress() string { return fmt.Sprintf("no progress for %v (--timeout)", c.Limit()) }

// Stall measures the time for which a wait has made no progress. Only a state that it has never seen is progress, so a
// crash loop has none. The zero value is ready for use.
type Stall struct {
	seen  map[string]bool
	since time.Time

	lookedAt, workedAt time.Time // see isFinal
	wasIdle            bool
}

// Observe takes the current state, and returns the time since the last progress.
func (s *Stall) Observe(state string, now time.Time) time.Duration {
	if s.seen == nil {
		s.seen = map[string]bool{}
	}
	if !s.seen[state] {
		s.seen[state] = true
		s.restart(now)
	}
	return now.Sub(s.since)
}

func (s *Stall) restart(now time.Time) { s.since, s.wasIdle = now, false }

// isFinal reports whether a wait that is past its limit must end, because nothing has been at work for that long. It
// looks twice, because work that has just ended is not in the observed state yet.
func (s *Stall) isFinal(now time.Time, limit time.Duration, isAtWork func() (bool, error)) (bool, error) {
	if now.Sub(s.lookedAt) < verifyPeriod {
		return false, nil
	}
	s.lookedAt = now
	atWork, err := isAtWork()
	if atWork {
		s.workedAt = now
	}
	final := s.wasIdle && now.Sub(s.workedAt) > limit
	s.wasIdle = !atWork
	return final, err
}

// milestone returns the state of a service for a Stall.
func (c convergence) milestone() string {
	n := c.Status
	return fmt.Sprint(c.Update.SpecVersion, c.Update.State, n.Running, n.Updated, n.Completed)
}

// plannedPause returns the time for which the service's settings may hold it up while no task is at work.
func (c convergence) plannedPause() (pause time.Duration) {
	switch c.Update.State {
	case model.UpdateRunning:
		pause = c.Spec.Update.Delay + c.Spec.Update.Monitor
	case model.UpdateRollingBack:
		pause = c.Spec.Rollback.Delay + c.Spec.Rollback.Monitor
	}
	if task := c.Spec.Task; task.OnNodeLoss() == model.NodeLossFence {
		pause += task.NodeLoss.FenceAfter + task.StopGracePeriod
	}
	return pause
}

// workLimit returns the time for which tasks may be at work without progress.
func workLimit(task model.TaskSpec) time.Duration {
	limit := longestWork + task.StopGracePeriod
	if task.Health != nil {
		limit += task.Health.StartPeriod
	}
	return limit
}

// hasWork reports whether a task of a service is in a step that ends by itself. The nodes give up a pull that stalls, a
// start that stays unhealthy, and a stop that takes too long.
func (c Client) hasWork(ctx context.Context, s Service, tasks []model.Task) bool {
	state, restart := convergence(s), s.Spec.Task.Restart
	passes := func(p model.ServiceProblem) bool {
		return p.Why().Code == model.CausePassing || p.Why().Code == model.CauseVolumeMoves
	}
	isUnhindered := state.trouble() == "" && len(state.memberWaits()) == 0
	hasLastAttempt := s.Spec.Mode.IsJob() && restart.MaxAttempts > 0
	isAtWork := func(t model.Task) bool {
		switch status := t.Status; {
		case t.Desired > model.DesireRunning:
			return isStopping(t)
		case status.State < model.TaskAssigned, status.State.Terminal(), status.HeldUp(), status.Ailing():
			return false
		case status.State == model.TaskRunning: // nothing tells a long job from one that hangs, except the user's limit
			return s.Spec.Mode.IsJob() && c.Timeout == 0
		case t.Desired == model.DesireRunning, status.Why().Code == model.CausePulling:
			return status.Why().Code != model.CauseNoTunnel
		case t.NotBefore.IsZero(): // it is prepared, and waits for its turn
			return isUnhindered
		}
		return hasLastAttempt || time.Until(t.NotBefore) < c.Limit()
	}
	return slices.ContainsFunc(s.Status.Problems, passes) || slices.ContainsFunc(c.withoutDownNodes(ctx, tasks), isAtWork)
}

func isStopping(t model.Task) bool {
	return t.Desired > model.DesireRunning && !t.Status.State.Terminal() && !t.Status.Unkillable()
}

// checkProgress returns an error if the service has made no progress for the client's limit.
func (w *serviceWait) checkProgress(ctx context.Context, s Service) error {
	state, now := convergence(s), time.Now()
	keepsFailing := w.hope.keepsFailing() && (!s.Spec.Mode.IsJob() || s.Spec.Task.Restart.MaxAttempts == 0)
	milestone := state.milestone()
	if !keepsFailing {
		milestone += state.pulling()
	}
	limit := w.client.Limit() + state.plannedPause()
	overdue := w.stall.Observe(milestone, now) - limit
	if overdue < 0 {
		return nil
	}
	final, err := w.stall.isFinal(now, limit, func() (bool, error) {
		if keepsFailing || overdue > workLimit(s.Spec.Task)+s.Spec.DrainDelay {
			return false, nil
		}
		tasks, err := w.tasks(ctx)
		return w.client.hasWork(ctx, s, tasks), err
	})
	if !final || err != nil {
		return err
	}
	result := fmt.Sprintf("service %s has made %s", s.Spec.Name, w.client.NoProgress())
	if state.ended() {
		return fmt.Errorf("%w; it keeps trying", w.failure(ctx, s, result))
	}
	return fmt.Errorf("%s: %s; the change is stored, and `swarmnet service ps %s` shows its progress",
		result, state.obstacle(), s.Spec.Name)
}

package orchestrator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/manager/state"
)

// rollout is the progress of the rollout of the current spec, and the number of further replacements that it allows.
type rollout struct {
	order  swarmnet.UpdateOrder
	budget int  // number of slots that may be replaced now
	moves  int  // number of running tasks that may begin to leave their nodes now
	halted bool // it is paused, or is about to be
	stale  bool // a slot still has an old task
	busy   bool // a new task has not reached its final state yet
	failed int  // number of slots in which a new task has failed
	last   string
	slots  int
	// recovered is set if it has paused for an ailing task, which is healthy now, and no slot is left to update.
	recovered bool
}

func (r *rollout) take() bool {
	r.stale = true
	if r.budget <= 0 {
		return false
	}
	r.spend()
	return true
}

// spend counts a slot that gets a new task.
func (r *rollout) spend() {
	r.budget--
	r.moves--
}

// down reports whether a slot should have a running task, but has none on a connected node.
func (s *service) down(sl *slot) bool {
	works := func(t *swarmnet.Task) bool {
		return isUp(t) && s.node(t.Node).Status.State == swarmnet.NodeReady && !t.Status.Unkillable()
	}
	return !slices.ContainsFunc(sl.tasks, works) && lastSuccess(&s.Service, sl) == nil
}

// downFirst returns the slots in the order of a rollout. Replacing a slot that is down harms nobody. Slots that have
// restarted or must leave their nodes follow. Those on faulty nodes are last, because their successors may not start.
func (s *service) downFirst(slots []*slot) []*slot {
	if !s.updating() {
		return slots
	}
	var down, restarted, leaving, up, faulty []*slot
	for _, sl := range slots {
		switch {
		case s.down(sl), len(sl.current()) > 1: // or about to be
			down = append(down, sl)
		case followsFailure(sl, sl.latest()) && !s.onFaultyNode(sl): // a crash loop runs between its crashes
			restarted = append(restarted, sl)
		case slices.ContainsFunc(sl.tasks, s.mustLeaveNode):
			leaving = append(leaving, sl)
		case s.onFaultyNode(sl):
			faulty = append(faulty, sl)
		default:
			up = append(up, sl)
		}
	}
	return slices.Concat(down, restarted, leaving, up, faulty)
}

func (s *service) updating() bool { return updating(&s.Service) }

func updating(s *swarmnet.Service) bool {
	return s.Update.State == swarmnet.UpdateRunning || s.Update.State == swarmnet.UpdateRollingBack
}

func rollsBack(s *swarmnet.Service) bool {
	return s.Update.State == swarmnet.UpdateRollingBack || s.Update.State == swarmnet.UpdateRollbackPaused
}

func updateConfig(s *swarmnet.Service) swarmnet.UpdateConfig {
	if rollsBack(s) {
		return s.Spec.Rollback
	}
	return s.Spec.Update
}

// planRollout sets s.roll to the progress of the rollout.
func (s *service) planRollout(slots []*slot) {
	cfg := updateConfig(&s.Service)
	r := &rollout{order: cfg.Order, slots: len(slots)}
	s.roll = r
	if len(state.HostPorts(s.Ports)) > 0 || s.Spec.KeepsAddresses() {
		r.order = swarmnet.StopFirst // both tasks cannot have the ports or addresses at the same time
	}
	if s.owner != nil || s.hasSingularSidecar() {
		r.order = swarmnet.StopFirst // two tasks of a sidecar would have the same ports, or the same data
	}
	r.halted = s.Update.State == swarmnet.UpdatePaused || s.Update.State == swarmnet.UpdateRollbackPaused
	r.moves = s.moves(slots, cfg.Parallelism)
	if r.halted || s.Allocated != s.SpecVersion {
		r.recovered = r.halted && s.recovered(slots)
		r.stale = true
		return
	}
	r.budget = len(slots)
	if cfg.Parallelism > 0 {
		r.budget = int(cfg.Parallelism)
	}
	if !s.updating() {
		return
	}
	for _, sl := range slots {
		if sl.frozen {
			r.stale = r.stale || slices.ContainsFunc(sl.current(), func(t *swarmnet.Task) bool { return !s.upToDate(t) })
			continue
		}
		failed, pending := s.progress(sl, cfg, r)
		if failed {
			r.failed++
		}
		if pending && cfg.Parallelism > 0 {
			r.budget--
		}
	}
	if s.tooManyFailed(r, cfg) && cfg.FailureAction != swarmnet.FailureContinue {
		r.budget, r.halted = 0, true
	}
}

func (s *service) recovered(slots []*slot) bool {
	if mayAil := s.Spec.Task.ReportUnhealthy || ownlabels.AsCompose(s.Spec); !mayAil || len(slots) == 0 {
		return false
	}
	unfinished := func(t *swarmnet.Task) bool {
		return (t.Wanted() && !s.upToDate(t)) || (rolled(&s.Service, t) && s.failsUpdate(t))
	}
	return !slices.ContainsFunc(slots, func(sl *slot) bool {
		return s.down(sl) || slices.ContainsFunc(sl.tasks, unfinished)
	})
}

// progress examines one slot. failed reports whether a task of the rollout has failed in it. pending reports whether
// the slot counts against the parallelism, because its new task is down or has run for less than the delay.
func (s *service) progress(sl *slot, cfg swarmnet.UpdateConfig, r *rollout) (failed, pending bool) {
	for _, t := range sl.tasks {
		if s.failsUpdate(t) && rolled(&s.Service, t) && !s.blamesNode(sl, t) {
			failed, r.last = true, t.Name()
		}
	}
	if failed && cfg.FailureAction == swarmnet.FailureContinue {
		return failed, false // its replacement was attempted; further restarts do not delay the rollout
	}
	current := sl.current()
	if len(current) == 0 {
		r.busy = true
		return failed, false
	}
	t := current[len(current)-1]
	if !s.upToDate(t) {
		return failed, false
	}
	isNew := rolled(&s.Service, t)
	switch {
	case skippedByUpdate(&s.Service, t), lastSuccess(&s.Service, sl) != nil:
	case t.Status.State == swarmnet.TaskComplete: // failsUpdate has judged it
	case t.Status.State.Terminal() && !s.restarts(sl, t) && !s.missedItsTurn(t): // waiting would change nothing
	case s.down(sl):
		pending, r.busy = true, true
	case t.Status.State == swarmnet.TaskRunning && t.Desired == swarmnet.DesireRunning:
		pending = isNew && (!s.serves(t) || !s.reached(t.Meta.UpdatedAt.Add(cfg.Delay)))
		if isNew && !r.busy {
			monitored := !s.reached(t.Meta.UpdatedAt.Add(cfg.Monitor))
			r.busy = monitored || awaitedSidecar(s.view, t, s.serves) != nil
		}
	default:
		pending = isNew && !s.onHold(sl)
		r.busy = true
	}
	return failed, pending
}

// failsUpdate reports whether a task is ailing, or has ended although it should run. A server that exits with 0 has
// failed, too.
func (s *service) failsUpdate(t *swarmnet.Task) bool {
	if t.Status.State == swarmnet.TaskComplete {
		return isServer(&s.Service, t) && !Succeeded(&s.Service, t)
	}
	return t.Status.Ailing() || t.Status.State == swarmnet.TaskFailed || t.Status.State == swarmnet.TaskRejected
}

// isServer reports whether a task has a published port or a health check, and so is not meant to exit.
func isServer(s *swarmnet.Service, t *swarmnet.Task) bool {
	checked := t.Spec.Health != nil && (t.Spec.Health.TCPPort != 0 || len(t.Spec.Health.Command) > 0)
	return len(s.Ports) > 0 || checked
}

// rolled reports whether a service's rollout has made a task. The spec may have changed since in ways that replace no
// task.
func rolled(s *swarmnet.Service, t *swarmnet.Task) bool {
	return t.SpecVersion >= cmp.Or(s.Update.SpecVersion, s.SpecVersion)
}

func (s *service) tooManyFailed(r *rollout, cfg swarmnet.UpdateConfig) bool {
	return r.failed > 0 && r.slots > 0 && float64(r.failed)/float64(r.slots) > cfg.MaxFailureRatio
}

// finish updates the status of the rollout, or starts a rollback.
func (s *service) finish(r *rollout) {
	if !(s.updating() || r.recovered) || s.Allocated != s.SpecVersion {
		return
	}
	cfg := updateConfig(&s.Service)
	back := rollsBack(&s.Service)
	status := s.Update
	if why := release.Undone(s.Service); why != "" { // the message is about to change
		status.Cause = release.CauseUpdateFailed.Of(why)
	}
	refused := ""
	if s.tooManyFailed(r, cfg) && cfg.FailureAction == swarmnet.FailureRollback && !back && s.Previous != nil &&
		!s.Update.Rebalancing() {
		message := release.RollbackPrefix + "task " + r.last + " of the update failed"
		why := s.rollBack(message)
		if why == "" {
			return
		}
		refused = ", and it cannot be rolled back: " + why
	}
	switch {
	case s.tooManyFailed(r, cfg) && cfg.FailureAction != swarmnet.FailureContinue:
		status.State, status.Message = swarmnet.UpdatePaused, "update paused: task "+r.last+" failed"+refused
		if back {
			status.State, status.Message = swarmnet.UpdateRollbackPaused, fmt.Sprintf("rollback paused: task %s failed", r.last)
		}
	case (r.stale || r.busy) && !r.recovered:
		return
	default:
		status.State, status.Message, status.Completed = swarmnet.UpdateCompleted, "update completed", s.now
		if back {
			status.State, status.Message = swarmnet.UpdateRolledBack, "rollback completed"
		}
	}
	s.d.Do(state.SetUpdateStatus{ID: s.ID, Version: s.SpecVersion, Status: status})
}

// rollBack begins a rollback, or returns the reason why not. Only a user may take a service from behind its VPN.
func (s *service) rollBack(message string) string {
	if mode := s.Spec.Task.NetworkMode; mode != "" && s.Previous.Task.NetworkMode == "" {
		return "it would leave network " + mode
	}
	if r := s.d.Do(state.RollbackService{ID: s.ID, Message: message}); r.Err != nil {
		return r.Err.Message
	}
	return ""
}

package orchestrator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// rollout is the progress of the rollout of the current spec, and the number of further replacements that it allows.
type rollout struct {
	order             model.UpdateOrder
	replaceBudget     int  // number of slots that may be replaced now
	moveBudget        int  // number of running tasks that may begin to leave their nodes now
	halted            bool // the rollout is paused, or is about to be
	hasOldTasks       bool // a slot still has an old task
	hasUnsettledTasks bool // a new task has yet to start, or is still in its monitor period
	failedSlots       int  // number of slots in which a new task has failed
	lastFailedTask    string
	totalSlots        int
	// recovered is set if the rollout has paused for an unhealthy task, which is healthy now, and no slot is left to
	// update.
	recovered bool
}

// takeTurn reports whether a slot with an old task may be replaced now, and if so spends the budget for it.
func (r *rollout) takeTurn() bool {
	r.hasOldTasks = true
	if r.replaceBudget <= 0 {
		return false
	}
	r.spendBudget()
	return true
}

// spendBudget counts a slot that gets a new task.
func (r *rollout) spendBudget() {
	r.replaceBudget--
	r.moveBudget--
}

// isSlotDown reports whether a slot should have a running task, but has none on a connected node.
func (s *servicePlanner) isSlotDown(sl *slot) bool {
	works := func(t *model.Task) bool {
		return isUp(t) && s.node(t.Node).Status.State == model.NodeReady && !t.Status.Unkillable()
	}
	return !slices.ContainsFunc(sl.tasks, works) && lastSuccess(&s.Service, sl) == nil
}

// inRolloutOrder returns the slots in the order of a rollout. Replacing a slot that is down harms nobody. Slots that
// have restarted or must leave their nodes follow. Those on faulty nodes are last, because their successors may not
// start.
func (s *servicePlanner) inRolloutOrder(slots []*slot) []*slot {
	if !s.isUpdating() {
		return slots
	}
	var down, restarted, leaving, up, faulty []*slot
	for _, sl := range slots {
		switch {
		case s.isSlotDown(sl), len(sl.currentTasks()) > 1: // a slot in a replacement is about to be down
			down = append(down, sl)
		case followsFailure(sl, sl.latestTask()) && !s.onFaultyNode(sl): // it runs now, but may be in a crash loop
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

func (s *servicePlanner) isUpdating() bool { return isUpdating(&s.Service) }

func isUpdating(s *model.Service) bool {
	return s.Update.State == model.UpdateRunning || s.Update.State == model.UpdateRollingBack
}

func isRollingBack(s *model.Service) bool {
	return s.Update.State == model.UpdateRollingBack || s.Update.State == model.UpdateRollbackPaused
}

func updateConfig(s *model.Service) model.UpdateConfig {
	if isRollingBack(s) {
		return s.Spec.Rollback
	}
	return s.Spec.Update
}

// planRollout sets s.rollout to the progress of the rollout.
func (s *servicePlanner) planRollout(slots []*slot) {
	cfg := updateConfig(&s.Service)
	r := &rollout{order: cfg.Order, totalSlots: len(slots)}
	s.rollout = r
	if len(model.HostPorts(s.Ports)) > 0 || s.Spec.KeepsAddresses() {
		r.order = model.StopFirst // both tasks cannot have the ports or addresses at the same time
	}
	if isSidecar := s.owner != nil; isSidecar || s.hasExclusiveSidecar() {
		r.order = model.StopFirst // two tasks of a sidecar would have the same ports, or the same data
	}
	r.halted = s.Update.State == model.UpdatePaused || s.Update.State == model.UpdateRollbackPaused
	r.moveBudget = s.computeMoveBudget(slots, cfg.Parallelism)
	// No slot is replaced while the rollout is paused, or the new spec lacks its virtual IPs or ports. hasOldTasks keeps
	// the rollout from counting as complete.
	if r.halted || !hasVIPsAndPorts(&s.Service) {
		r.recovered = r.halted && s.hasRecovered(slots)
		r.hasOldTasks = true
		return
	}
	r.replaceBudget = len(slots)
	if cfg.Parallelism > 0 {
		r.replaceBudget = int(cfg.Parallelism)
	}
	if !s.isUpdating() {
		return
	}
	for _, sl := range slots {
		if sl.takesNoNewTask { // its node takes no task now, so the slot keeps what it has
			isOld := func(t *model.Task) bool { return !s.isUpToDate(t) }
			r.hasOldTasks = r.hasOldTasks || slices.ContainsFunc(sl.currentTasks(), isOld)
			continue
		}
		failed, inProgress := s.examineSlot(sl, cfg, r)
		if failed {
			r.failedSlots++
		}
		if inProgress && cfg.Parallelism > 0 {
			r.replaceBudget--
		}
	}
	if s.tooManyFailed(r, cfg) && cfg.FailureAction != model.FailureContinue {
		r.replaceBudget, r.halted = 0, true
	}
}

// hasRecovered reports whether a paused rollout may complete after all, because every slot is up to date and works.
func (s *servicePlanner) hasRecovered(slots []*slot) bool {
	// Only a task that keeps running while unhealthy can recover. A spec may ask for that, and a task
	// that was deployed with --compose may do so during a slow start.
	if mayRunUnhealthy := s.Spec.Task.ReportUnhealthy || ownlabels.AsCompose(s.Spec); !mayRunUnhealthy || len(slots) == 0 {
		return false
	}
	unfinished := func(t *model.Task) bool {
		return (t.Wanted() && !s.isUpToDate(t)) || (isFromRollout(&s.Service, t) && s.failsUpdate(t))
	}
	return !slices.ContainsFunc(slots, func(sl *slot) bool {
		return s.isSlotDown(sl) || slices.ContainsFunc(sl.tasks, unfinished)
	})
}

// examineSlot examines one slot, and sets r.hasUnsettledTasks if the rollout must not complete yet because of it.
// failed reports whether a task of the rollout has failed in it. inProgress reports whether the slot counts against the
// parallelism, because its new task is down or has run for less than the delay.
func (s *servicePlanner) examineSlot(sl *slot, cfg model.UpdateConfig, r *rollout) (failed, inProgress bool) {
	for _, t := range sl.tasks {
		if s.failsUpdate(t) && isFromRollout(&s.Service, t) && !s.isNodeToBlame(sl, t) {
			failed, r.lastFailedTask = true, t.Name()
		}
	}
	if failed && cfg.FailureAction == model.FailureContinue {
		return failed, false // its replacement was attempted; further restarts do not delay the rollout
	}
	current := sl.currentTasks()
	if len(current) == 0 {
		r.hasUnsettledTasks = true
		return failed, false
	}
	// A lost successor gives its turn back. Otherwise the old task would wait for a turn that its own slot has taken.
	if remaining := slices.DeleteFunc(slices.Clone(current), s.isLostAndReplaceable); len(remaining) > 0 {
		current = remaining
	}
	t := current[len(current)-1]
	if !s.isUpToDate(t) {
		return failed, false
	}
	isNew := isFromRollout(&s.Service, t)
	// The rollout does not wait for a slot in the first four cases.
	switch {
	case isSkippedByUpdate(&s.Service, t): // it waits for the node with its data
	case lastSuccess(&s.Service, sl) != nil: // the slot has done its work
	case t.Status.State == model.TaskComplete: // it has exited with 0, and failsUpdate has judged that
	case s.hasEndedForGood(sl, t):
	case s.isSlotDown(sl):
		inProgress, r.hasUnsettledTasks = true, true
	case t.Status.State == model.TaskRunning && t.Desired == model.DesireRunning:
		runningSince := t.Meta.UpdatedAt // its last change, which usually is the report that it runs
		// A task serves once the load balancers of all nodes have it.
		inProgress = isNew && (!s.serves(t) || !s.hasPassed(runningSince.Add(cfg.Delay)))
		if isNew && !r.hasUnsettledTasks {
			isStillMonitored := !s.hasPassed(runningSince.Add(cfg.Monitor))
			r.hasUnsettledTasks = isStillMonitored || awaitedSidecar(s.view, t, s.serves) != nil
		}
	default: // an older task keeps the slot up, and t has yet to take over
		// Replicas may have a quorum of their own, as etcd's do. While a replica is down, the old tasks of the other
		// slots must keep running. Those slots are "on hold", and leave their turn to the broken replica's slot.
		inProgress, r.hasUnsettledTasks = isNew && !s.isSlotOnHold(sl), true
	}
	return failed, inProgress
}

// hasEndedForGood reports whether a task has ended, and gets no successor. It gets one if the restart policy says so,
// or if the shutdown of its host has stopped it.
func (s *servicePlanner) hasEndedForGood(sl *slot, t *model.Task) bool {
	return t.Status.State.Terminal() && !s.willRestart(sl, t) && !s.wasStoppedByHostShutdown(t)
}

// failsUpdate reports whether a task is unhealthy but keeps running, or has ended although it should run. A server that
// exits with 0 has failed, too.
func (s *servicePlanner) failsUpdate(t *model.Task) bool {
	if t.Status.State == model.TaskComplete {
		return release.IsServer(&s.Service, t) && !release.Succeeded(&s.Service, t)
	}
	return isUnhealthy(t) || t.Status.State == model.TaskFailed || t.Status.State == model.TaskRejected
}

// isFromRollout reports whether a service's latest rollout has created a task. The spec may have changed since in ways
// that replace no task.
func isFromRollout(s *model.Service, t *model.Task) bool {
	return t.SpecVersion >= cmp.Or(s.Update.SpecVersion, s.SpecVersion)
}

func (s *servicePlanner) tooManyFailed(r *rollout, cfg model.UpdateConfig) bool {
	return r.failedSlots > 0 && r.totalSlots > 0 && float64(r.failedSlots)/float64(r.totalSlots) > cfg.MaxFailureRatio
}

// updateRolloutStatus pauses or completes the rollout, or starts a rollback, if its progress calls for that.
func (s *servicePlanner) updateRolloutStatus(r *rollout) {
	if !(s.isUpdating() || r.recovered) || !hasVIPsAndPorts(&s.Service) {
		return
	}
	cfg := updateConfig(&s.Service)
	rollingBack := isRollingBack(&s.Service)
	status := s.Update
	// Users must still see why an update was rolled back when the rollback has completed. So far, that reason is only in
	// status.Message, which the switch below overwrites.
	if rollbackReason := release.Undone(s.Service); rollbackReason != "" {
		status.Cause = release.CauseUpdateFailed.Of(rollbackReason)
	}
	rollbackRefusal := ""
	wantsRollback := s.tooManyFailed(r, cfg) && cfg.FailureAction == model.FailureRollback && !rollingBack
	// A rebalance has not changed the spec, so a rollback would undo an earlier update instead.
	if wantsRollback && s.Previous != nil && !s.Update.Rebalancing() {
		message := release.RollbackPrefix + "task " + r.lastFailedTask + " of the update failed"
		why := s.rollBack(message)
		if why == "" {
			return
		}
		rollbackRefusal = ", and it cannot be rolled back: " + why
	}
	switch {
	case s.tooManyFailed(r, cfg) && cfg.FailureAction != model.FailureContinue:
		status.State = model.UpdatePaused
		status.Message = "update paused: task " + r.lastFailedTask + " failed" + rollbackRefusal
		if rollingBack {
			status.State = model.UpdateRollbackPaused
			status.Message = fmt.Sprintf("rollback paused: task %s failed", r.lastFailedTask)
		}
	case (r.hasOldTasks || r.hasUnsettledTasks) && !r.recovered:
		return
	default:
		status.State, status.Message, status.Completed = model.UpdateCompleted, "update completed", s.now
		if rollingBack {
			status.State, status.Message = model.UpdateRolledBack, "rollback completed"
		}
	}
	s.draft.Do(state.SetUpdateStatus{ID: s.ID, Version: s.SpecVersion, Status: status})
}

// rollBack begins a rollback, or returns the reason why it cannot.
func (s *servicePlanner) rollBack(message string) string {
	cmd, _, refusal := Rollback(s.draft.View(), s.Service)
	if refusal != nil {
		return "it would lose " + refusal.What
	}
	cmd.Message = message
	if r := s.draft.Do(cmd); r.Err != nil {
		return r.Err.Message
	}
	return ""
}

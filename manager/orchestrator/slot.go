package orchestrator

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// noDelay is the earliest start of a task that has no restart delay.
var noDelay time.Time

// reconcileSlot compares the tasks of one slot with the current spec, and plans the changes. Each new task is counted
// against the rollout's parallelism, by spendBudget or takeTurn.
func (s *servicePlanner) reconcileSlot(sl *slot) {
	s.withdrawNewVersion(sl)
	s.chooseVersion(sl)
	target, outdated, ok := s.pickTarget(sl)
	if !ok {
		return
	}
	switch {
	case target != nil && s.wouldStartEarly(target) && slices.ContainsFunc(outdated, s.servesUntilReplaced):
		s.replaceTask(sl, target, noDelay) // its successor is created as Ready, and so waits
	case target != nil:
		s.maintainTask(sl, target)
		for _, t := range outdated {
			if s.mayStopFor(t, target) && !s.isHeldBack(t) { // a quorum or a paused rollout may hold it back
				s.stopTask(t)
			}
		}
	case len(outdated) > 0:
		s.replaceOutdated(sl, outdated)
	default: // the slot is empty, or its tasks are lost
		s.rollout.spendBudget()
		s.createTask(sl, s.initialDesiredState(sl), noDelay)
	}
}

// pickTarget classifies the slot's current tasks. target has the version that the slot should run, and may be nil.
// outdated have other versions. If two tasks have the right version, it stops one. ok is false if it is too early to
// choose between them.
func (s *servicePlanner) pickTarget(sl *slot) (target *model.Task, outdated []*model.Task, ok bool) {
	// Tasks that are leaving their node are dealt with first, and are not among these.
	for _, t := range s.stopLeavingTasks(sl) {
		switch {
		case s.isLostAndReplaceable(t): // the slot gets a task as if this one did not exist
		case !s.hasSlotVersion(sl, t):
			outdated = append(outdated, t)
		case target == nil:
			target = t
		default:
			survivor, decided := s.chooseSurvivor(target, t)
			switch {
			case !decided:
				return nil, nil, false
			case survivor.ID == t.ID:
				s.stopTask(target)
			case t.Status.State < model.TaskAssigned: // it never had a node, so it is not kept as history
				s.advanceStop(t, model.DesireRemove)
			default:
				s.stopTask(t)
			}
			target = survivor
		}
	}
	return target, outdated, true
}

// wouldStartEarly reports whether a task that may still lack its image would start without waiting for its predecessor,
// although the order is now stop-first. Such a task is left from a start-first update, and its desired state cannot go
// back to Ready.
func (s *servicePlanner) wouldStartEarly(t *model.Task) bool {
	return s.rollout.order == model.StopFirst && t.Desired == model.DesireRunning &&
		t.Status.State <= model.TaskPreparing
}

// mayStopFor reports whether an old task may stop now, because next takes its place. With stop-first, the old task
// serves until next is prepared. If next needs the old task's addresses, the allocator may defer them: next is then
// prepared without them, and gets them later.
func (s *servicePlanner) mayStopFor(old, next *model.Task) bool {
	switch {
	case old.Status.State.Terminal(), scheduler.AwaitsLastWrites(next):
		return true
	case s.orderFor(old) == model.StartFirst:
		return s.serves(next) || awaitsOldTasksVolume(next)
	case !s.servesUntilReplaced(old):
		return true
	case next.Desired > model.DesireReady && !next.Status.State.Terminal():
		return true // the successor was told to start already, and the two must not overlap
	case next.Status.State == model.TaskNew && s.Update.Cause.Code == state.CauseRestored:
		// After a restore from a backup, next gets no address until all nodes have reported. Its image may no longer
		// exist, so the old task keeps running.
		return false
	case next.Status.State == model.TaskNew:
		// A message says that the allocator can neither give it addresses nor defer them. It may need those of the old task.
		return next.Status.Message != ""
	}
	return isPrepared(next) && s.isRestartDelayOver(next) && !s.awaitsSidecarImage(next)
}

// isPrepared reports whether a task has its image, and waits for its start.
func isPrepared(t *model.Task) bool {
	return t.Status.State == model.TaskPreparing && t.Status.Why().Code == model.CausePrepared
}

// orderFor returns the order in which an old task is replaced.
func (s *servicePlanner) orderFor(old *model.Task) model.UpdateOrder {
	if old.Status.Unkillable() || (s.onDrainedNode(old) && s.mustEndBeforeSuccessor(old)) {
		return model.StopFirst
	}
	return s.rollout.order
}

// servesUntilReplaced reports whether an old task keeps serving when it gets a successor: with start-first until the
// successor serves, and with stop-first until the successor has its image.
func (s *servicePlanner) servesUntilReplaced(old *model.Task) bool {
	if old.Status.State != model.TaskRunning || s.isLost(old) {
		return false
	}
	if s.onDrainedNode(old) && (s.mustStopBeforePlacement(old) || s.drainsAtOnce) {
		return false
	}
	pullsFirst := s.Spec.Task.Container != nil
	return s.orderFor(old) == model.StartFirst || pullsFirst
}

// initialDesiredState returns the desired state for a new task of a slot: ready while an older task blocks it, and
// otherwise running.
func (s *servicePlanner) initialDesiredState(sl *slot) model.DesiredState {
	// After a restore from a backup, a task that the managers do not know may still write.
	if slices.ContainsFunc(sl.tasks, s.blocksSuccessor) || s.mayHaveUnknownWriter() || s.awaitsOwner(sl) {
		return model.DesireReady
	}
	return model.DesireRunning
}

// blocksSuccessor reports whether a task prevents the next one of its slot from running. With start-first, only a
// task with data does so, once it must stop.
func (s *servicePlanner) blocksSuccessor(t *model.Task) bool {
	t = s.view.Task(t.ID) // the current plan may have ended it
	switch {
	case t == nil:
		return false
	case t.Status.State == model.TaskOrphaned && t.OnNodeLoss() == model.NodeLossFence:
		// A fenced task is normally given up only after its fence has expired. But the removal of its node gives it up at
		// once, so the fence is awaited here.
		_, nodeExists := s.draft.View().Node(t.Node)
		return !nodeExists && !s.hasFenceExpired(t, t.Status.At)
	case s.isLost(t):
		return t.OnNodeLoss() != model.NodeLossReplace
	case t.Status.State.Terminal(), hasExitedAndLingers(t): // its process has ended
		return false
	}
	stopsWithData := isToldToStop(t) && (t.Spec.HasData() || s.mustEndBeforeSuccessor(t))
	return s.orderFor(t) == model.StopFirst || stopsWithData
}

// maintainTask handles a task that has the version of its slot. It replaces the task if that has ended or must leave
// its node, and starts it when it may run.
func (s *servicePlanner) maintainTask(sl *slot, t *model.Task) {
	switch {
	case s.delaysRollout(sl, t):
		s.replaceTask(sl, t, noDelay)
	case t.Status.State.Terminal():
		// A successor is prepared at once, even if it may not start yet. If the task was rejected for its image or for
		// a fault of its node, the successor might fail again without any delay. So it is created only when the delay
		// is over.
		failedEarly := lacksImage(t) || failedByNode(t)
		if at, ok := s.restartTime(sl, t); ok && (!failedEarly || s.hasPassed(at)) {
			s.replaceTask(sl, t, at)
		}
	case s.mustLeaveNode(t):
		s.moveTask(sl, t)
	case s.moveForSidecar(sl, t): // it has replaced the task
	case t.Desired == model.DesireReady:
		blocked := slices.ContainsFunc(sl.tasks, func(o *model.Task) bool {
			return o.ID != t.ID && s.blocksSuccessor(o)
		})
		mayStart := s.isRestartDelayOver(t) && !blocked && !s.mayHaveUnknownWriter() && !s.awaitsOwner(sl) &&
			!s.view.AwaitsEndpoints(t)
		if mayStart {
			s.draft.Do(state.SetDesired{Task: t.ID, Desired: model.DesireRunning})
		}
	}
}

// delaysRollout reports whether a task would hold up a rollout with its restart delay. Such a task is older than the
// rollout, but happens to match the new spec. It is replaced at once, so that the rollout can judge its successor.
func (s *servicePlanner) delaysRollout(sl *slot, t *model.Task) bool {
	predatesRollout := s.isUpdating() && !s.Update.Rebalancing() && !isFromRollout(&s.Service, t) && s.isUpToDate(t)
	// A slot that has done its work (lastSuccess) holds up no rollout.
	if !predatesRollout || s.rollout.halted || lastSuccess(&s.Service, sl) != nil {
		return false
	}
	if t.Status.State.Terminal() {
		neverStarted := t.Status.State == model.TaskRejected // without restarts, it would wait for ever
		return neverStarted || s.willRestart(sl, t)
	}
	return t.Desired == model.DesireReady && !s.isRestartDelayOver(t)
}

// replaceTask stops a task and creates its successor, which must not run before notBefore.
func (s *servicePlanner) replaceTask(sl *slot, t *model.Task, notBefore time.Time) {
	s.stopTask(t)
	desired := s.initialDesiredState(sl)
	if !s.hasPassed(notBefore) {
		desired = model.DesireReady
	} else {
		notBefore = time.Time{}
	}
	s.createTask(sl, desired, notBefore)
}

// replaceOutdated gives the current spec to a slot in which all tasks have an older one.
//
// During a rollout, a slot gets here only when the parallelism allows its update: see chooseVersion.
func (s *servicePlanner) replaceOutdated(sl *slot, outdated []*model.Task) {
	last := outdated[len(outdated)-1]
	needsRestart := false
	if last.Status.State.Terminal() {
		_, needsRestart = s.restartTime(sl, last) // the delay is for the old spec, and the new one may be the fix
	}
	stopUnlessNeeded := func(tasks []*model.Task) {
		for _, t := range tasks {
			if !s.servesUntilReplaced(t) && !s.mustKeepForQuorum(t) {
				s.stopTask(t)
			}
		}
	}
	// hasOldTasks keeps the rollout from completing. takeTurn sets it, too, for the last three cases.
	switch {
	case needsRestart:
		s.rollout.spendBudget()
		stopUnlessNeeded(outdated[:len(outdated)-1])
		s.replaceTask(sl, last, noDelay)
	case s.mustLeaveNode(last) && s.moveTask(sl, last): // the move has created the successor
		s.rollout.hasOldTasks = true
		stopUnlessNeeded(outdated[:len(outdated)-1])
	case s.onDrainedNode(last) && s.waitsForOthersToLeave(last) && !s.fitsElsewhere(last): // a successor would get no node
		s.rollout.hasOldTasks = true
	case !s.mayBeginReplacing(last): // too many members of its quorum are unavailable: see budget.go
		s.rollout.hasOldTasks = true
	case !s.rollout.takeTurn(): // the parallelism is used up
		s.maintainTask(sl, last)
	case s.orderFor(last) == model.StartFirst && s.servesUntilReplaced(last):
		s.createTask(sl, model.DesireRunning, noDelay)
	default:
		stopUnlessNeeded(outdated)
		s.createTask(sl, s.initialDesiredState(sl), noDelay)
	}
}

// upToDateKey identifies tasks for which matchesSpec has the same result. All tasks with the same spec version were
// created alike.
type upToDateKey struct {
	version   uint64
	allocated bool // the task has its endpoints and ports
}

// isUpToDate reports whether a task matches the current spec. This is also the case if it was created from an older
// spec that leads to the same tasks, or differs only in constraints that its node meets.
func (s *servicePlanner) isUpToDate(t *model.Task) bool {
	if s.Spec.Mode.IsJob() {
		return isOfLatestRun(&s.Service, t)
	}
	if t.Displaced { // a rebalance wants it replaced, whatever its spec
		return false
	}
	if t.SpecVersion == s.SpecVersion {
		return true
	}
	allocated := t.Status.State >= model.TaskPending && !s.view.AwaitsEndpoints(t)
	k := upToDateKey{t.SpecVersion, allocated && !t.Status.State.Terminal()}
	matches, ok := s.upToDateCache[k]
	if !ok {
		matches = s.matchesSpec(t, k.allocated)
		s.upToDateCache[k] = matches
	}
	return matches && !s.isExcludedByUpdate(t) // that depends on the node, so it is not cached
}

// matchesSpec reports whether the current spec would give the same task as t, which has an older version. It ignores the
// constraints. If allocated is set, it also compares the task's host ports and endpoints.
func (s *servicePlanner) matchesSpec(t *model.Task, allocated bool) bool {
	if differsFromSpec(&s.Service, t) {
		return false
	}
	if !allocated || !hasVIPsAndPorts(&s.Service) { // there are no ports and endpoints to compare yet
		return true
	}
	if !slices.Equal(model.HostPorts(t.Ports), model.HostPorts(s.Ports)) {
		return false
	}
	onIngress, hasRoute := false, false
	for e := range s.draft.View().EndpointsByTask(t.ID) {
		n, _ := s.draft.View().Network(e.Network)
		onIngress = onIngress || n.Spec.Ingress
		hasRoute = hasRoute || e.DefaultRoute
		// Published ports lead to the endpoint with the default route. So a task that has that route on a LAN must be
		// replaced once the service has ports.
		if e.DefaultRoute && n.Spec.LAN && len(s.Ports) > 0 {
			return false
		}
	}
	// A network may have changed whether it is internal since, so ask what the task has, not what a new one would get.
	if s.Spec.PublishesIngress() {
		return hasRoute
	}
	// A task whose ports another service has taken keeps its connections. Only a rollout takes it off the ingress network.
	keepsConnections := len(s.Retired) > 0 && t.SpecVersion >= s.Update.SpecVersion
	return !onIngress || keepsConnections
}

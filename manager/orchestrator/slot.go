package orchestrator

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// reconcile compares the tasks of one slot with the current spec, and plans the changes.
func (s *service) reconcile(sl *slot) {
	s.abandonAttempt(sl)
	s.chooseVersion(sl)
	var best *swarmnet.Task // the current task with the version that the slot should run
	var olds []*swarmnet.Task
	for _, t := range s.handOver(sl) {
		switch {
		case s.replaceable(t):
		case !s.hasVersionOf(sl, t):
			olds = append(olds, t)
		case best == nil:
			best = t
		default:
			keep, ok := s.choose(best, t)
			switch {
			case !ok:
				return
			case keep.ID == t.ID:
				s.stop(best)
			case t.Status.State < swarmnet.TaskAssigned:
				s.end(t, swarmnet.DesireRemove)
			default:
				s.stop(t)
			}
			best = keep
		}
	}
	switch {
	case best != nil && s.startsEarly(best) && slices.ContainsFunc(olds, s.servesUntilReplaced):
		s.replaceTask(sl, best, time.Time{})
	case best != nil:
		s.maintain(sl, best)
		for _, t := range olds {
			if s.mayStopFor(t, best) && !s.heldBack(t) {
				s.stop(t)
			}
		}
	case len(olds) > 0:
		s.replaceOld(sl, olds)
	default:
		s.roll.spend()
		s.create(sl, s.initialDesiredState(sl), time.Time{})
	}
}

// startsEarly reports whether a task that may lack its image would start without waiting, although the order is now
// stop-first. A start-first update has left it, and a desired state never goes back.
func (s *service) startsEarly(t *swarmnet.Task) bool {
	return s.roll.order == swarmnet.StopFirst && t.Desired == swarmnet.DesireRunning &&
		t.Status.State <= swarmnet.TaskPreparing
}

// mayStopFor reports whether an old task may stop now, because next takes its place.
func (s *service) mayStopFor(old, next *swarmnet.Task) bool {
	switch {
	case old.Status.State.Terminal():
		return true
	case s.orderFor(old) == swarmnet.StartFirst:
		return s.serves(next) || awaitsOwnSlot(next)
	case !s.servesUntilReplaced(old):
		return true
	case next.Desired > swarmnet.DesireReady && !next.Status.State.Terminal():
		return true // the successor does not wait, and the two must not overlap
	case next.Status.State == swarmnet.TaskNew && s.Update.Cause.Code == state.CauseRestored:
		return false // it gets no address until all nodes have reported, and its image may be gone
	case next.Status.State == swarmnet.TaskNew:
		return next.Status.Message != "" // it needs the addresses of the old one, and cannot defer them
	case s.view.AwaitsEndpoints(next) && next.Node != "" && s.ignoresDeferral(next.Node):
		return true
	}
	return prepared(next) && s.delayOver(next) && !s.sidecarsPull(next)
}

// prepared reports whether a task has its image, and waits for its start.
func prepared(t *swarmnet.Task) bool {
	return t.Status.State == swarmnet.TaskPreparing && t.Status.Why().Code == swarmnet.CausePrepared
}

// ignoresDeferral reports whether a node calls no task prepared that lacks its endpoints.
func (s *service) ignoresDeferral(node swarmnet.NodeID) bool {
	return s.node(node).Description.FeatureLevel < swarmnet.ReplacementLevel
}

// orderFor returns the order in which an old task is replaced.
func (s *service) orderFor(old *swarmnet.Task) swarmnet.UpdateOrder {
	if old.Status.Unkillable() || (s.onDrainedNode(old) && s.runsAlone(old)) {
		return swarmnet.StopFirst
	}
	return s.roll.order
}

// servesUntilReplaced reports whether an old task goes on serving when it gets a successor: until that serves, or has
// its image.
func (s *service) servesUntilReplaced(old *swarmnet.Task) bool {
	if old.Status.State != swarmnet.TaskRunning || s.lost(old) {
		return false
	}
	if s.onDrainedNode(old) && (s.endsBeforePlacement(old) || s.drainsAtOnce) {
		return false
	}
	pullsFirst := s.Spec.Task.Container != nil && s.d.View().Prepares(*s.node(old.Node))
	return s.orderFor(old) == swarmnet.StartFirst || pullsFirst
}

// initialDesiredState returns the desired state for a new task of a slot: ready while an older task blocks it, and
// otherwise running.
func (s *service) initialDesiredState(sl *slot) swarmnet.DesiredState {
	if slices.ContainsFunc(sl.tasks, s.blocksSuccessor) || s.unknownWriter() || s.awaitsOwner(sl) {
		return swarmnet.DesireReady
	}
	return swarmnet.DesireRunning
}

// blocksSuccessor reports whether a task prevents the next one of its slot from running. With start-first, only a
// task with data does so, once it must stop.
func (s *service) blocksSuccessor(t *swarmnet.Task) bool {
	t = s.view.Task(t.ID) // the current plan may have ended it
	switch {
	case t == nil:
		return false
	case t.Status.State == swarmnet.TaskOrphaned && t.Spec.OnNodeLoss() == swarmnet.NodeLossFence:
		_, member := s.d.View().Node(t.Node) // the removal of a node gives its tasks up at once
		return !member && !s.fenced(t, t.Status.At)
	case s.lost(t):
		return t.Spec.OnNodeLoss() != swarmnet.NodeLossReplace
	case t.Status.State.Terminal(), lingers(t):
		return false
	}
	stopsWithData := t.Desired > swarmnet.DesireRunning && (t.Spec.HasData() || s.runsAlone(t))
	return s.orderFor(t) == swarmnet.StopFirst || stopsWithData
}

// maintain handles a task with the version of its slot: it replaces the task after its end or if it must leave,
// and starts it when it may run.
func (s *service) maintain(sl *slot, t *swarmnet.Task) {
	switch {
	case s.delaysRollout(sl, t):
		s.replaceTask(sl, t, time.Time{})
	case t.Status.State.Terminal():
		// A successor would be prepared at once, although it may not start yet.
		failedEarly := lacksImage(t) || failedByNode(t)
		if at, ok := s.restart(sl, t); ok && (!failedEarly || s.reached(at)) {
			s.replaceTask(sl, t, at)
		}
	case s.mustLeaveNode(t):
		s.move(sl, t)
	case s.moveForSidecar(sl, t):
	case t.Desired == swarmnet.DesireReady:
		blocked := slices.ContainsFunc(sl.tasks, func(o *swarmnet.Task) bool {
			return o.ID != t.ID && s.blocksSuccessor(o)
		})
		if s.delayOver(t) && !blocked && !s.unknownWriter() && !s.awaitsOwner(sl) && !s.view.AwaitsEndpoints(t) {
			s.d.Do(state.SetDesired{Task: t.ID, Desired: swarmnet.DesireRunning})
		}
	}
}

// delaysRollout reports whether a rollout would wait for the restart delay of a task that had its spec before it began.
// Such a slot gets a task of the rollout at once, as the others do, and the failure of that task counts.
func (s *service) delaysRollout(sl *slot, t *swarmnet.Task) bool {
	predates := s.updating() && !s.Update.Rebalancing() && !rolled(&s.Service, t) && s.upToDate(t)
	if !predates || s.roll.halted || lastSuccess(&s.Service, sl) != nil {
		return false
	}
	if t.Status.State.Terminal() {
		neverStarted := t.Status.State == swarmnet.TaskRejected // without restarts, it would wait for ever
		return neverStarted || s.restarts(sl, t)
	}
	return t.Desired == swarmnet.DesireReady && !s.delayOver(t)
}

// replaceTask stops a task and creates its successor, which must not run before notBefore.
func (s *service) replaceTask(sl *slot, t *swarmnet.Task, notBefore time.Time) {
	s.stop(t)
	desired := s.initialDesiredState(sl)
	if !s.reached(notBefore) {
		desired = swarmnet.DesireReady
	} else {
		notBefore = time.Time{}
	}
	s.create(sl, desired, notBefore)
}

// replaceOld gives the current spec to a slot in which all tasks have an older one. A running task waits for its turn,
// but only below swarmnet.ReplacementLevel: from then on, chooseVersion has decided that.
func (s *service) replaceOld(sl *slot, olds []*swarmnet.Task) {
	last := olds[len(olds)-1]
	must := false
	if last.Status.State.Terminal() {
		_, must = s.restart(sl, last) // the delay is for the old spec, and the new one may be the fix
	}
	leave := func(tasks []*swarmnet.Task) {
		for _, t := range tasks {
			if !s.servesUntilReplaced(t) && !s.awaitsMember(t) {
				s.stop(t)
			}
		}
	}
	switch {
	case must:
		s.roll.spend()
		leave(olds[:len(olds)-1])
		s.replaceTask(sl, last, time.Time{})
	case s.mustLeaveNode(last) && s.move(sl, last):
		s.roll.stale = true
		leave(olds[:len(olds)-1])
	case s.onDrainedNode(last) && s.leavesLast(last) && !s.fitsElsewhere(last):
		s.roll.stale = true
	case !s.mayBeginReplacing(last):
		s.roll.stale = true
	case !s.roll.take():
		s.maintain(sl, last)
	case s.orderFor(last) == swarmnet.StartFirst && s.servesUntilReplaced(last):
		s.create(sl, swarmnet.DesireRunning, time.Time{})
	default:
		leave(olds)
		s.create(sl, s.initialDesiredState(sl), time.Time{})
	}
}

// upToDateKey identifies tasks for which upToDate has the same result. All tasks with the same spec version were
// created alike.
type upToDateKey struct {
	version uint64
	held    bool // the task has its endpoints and ports
}

// upToDate reports whether a task matches the current spec. This is also the case if it was created from an older spec
// that leads to the same tasks.
func (s *service) upToDate(t *swarmnet.Task) bool {
	if s.Spec.Mode.IsJob() {
		return ofRun(&s.Service, t)
	}
	if t.Displaced || t.SpecVersion == s.SpecVersion {
		return !t.Displaced
	}
	allocated := t.Status.State >= swarmnet.TaskPending && !s.view.AwaitsEndpoints(t)
	k := upToDateKey{t.SpecVersion, allocated && !t.Status.State.Terminal()}
	clean, ok := s.upToDateCache[k]
	if !ok {
		clean = s.alike(t, k.held)
		s.upToDateCache[k] = clean
	}
	return clean
}

func (s *service) alike(t *swarmnet.Task, held bool) bool {
	if differs(&s.Service, t) {
		return false
	}
	if !held || s.Allocated != s.SpecVersion {
		return true
	}
	if !slices.Equal(state.HostPorts(t.Ports), state.HostPorts(s.Ports)) {
		return false
	}
	onIngress := false
	for e := range s.d.View().EndpointsByTask(t.ID) {
		n, _ := s.d.View().Network(e.Network)
		onIngress = onIngress || n.Spec.Ingress
		if e.DefaultRoute && n.Spec.LAN && len(s.Ports) > 0 {
			return false // ports lead to the endpoint with the default route
		}
	}
	return onIngress == s.d.View().NeedsIngressEndpoint(s.Spec)
}

package orchestrator

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// A task leaves a node that is drained, shuts down, or is cut off. A node is cut off if it cannot reach most other
// nodes over the data path that the service needs. A task also moves if its node does not suit a sidecar: see
// sidecars.go.
//
// Such a move is a rolling update of the slot, with the order and parallelism of the service. It has no status of its
// own, so it also works beside an update, even a paused one.
//
// The old task stops as late as is safe. From the latest to the earliest, that is:
//   - when its successor serves, with start-first;
//   - when its successor has a node and its image, with stop-first or if mustEndBeforeSuccessor;
//   - at once, if mustStopBeforePlacement.

// settleTime is the time for which the reports of nodes must be stable before a task leaves one that is cut off. If a
// fault affects all nodes, all have reported it by then.
const settleTime = 20 * time.Second

// Vacate replaces the tasks of a drained node at once. It is for dry runs, which show what a drain would do.
func Vacate(d *state.Draft, node model.NodeID) {
	p := newPlanner(d, time.Time{})
	p.wait = &agenda.Wait{}
	p.drainsAtOnce = true
	done := map[model.ServiceID]bool{}
	for _, t := range slices.Collect(p.view.TasksByNode(node)) {
		if !done[t.Service] {
			done[t.Service] = true
			p.planService(t.Service)
			for _, v := range p.view.Sidecars(p.view.Service(t.Service)) {
				p.planService(v.ID)
			}
		}
	}
}

// onDrainedNode reports whether a task's node is drained or shuts down. It is false for sidecars, which follow their
// owner, and for tasks of global services.
func (s *servicePlanner) onDrainedNode(t *model.Task) bool {
	return t.Slot != 0 && t.Owner == "" && isDrainedOrShuttingDown(s.node(t.Node))
}

// isStranded reports whether a running task is on a node that is cut off, and could work on any other.
func (s *servicePlanner) isStranded(t *model.Task) bool {
	// A stranded task moves only with a successor beside it. Dry runs create none.
	mayHaveSuccessorBeside := !s.drainsAtOnce
	if !mayHaveSuccessorBeside || t.Slot == 0 || t.Status.State != model.TaskRunning || !s.isCutOff(t.Node) {
		return false
	}
	reachedDirectly := len(model.HostPorts(t.Ports)) > 0 // clients use the host's own port, and not the data path
	return !t.Spec.HasData() && !s.mustEndBeforeSuccessor(t) && !reachedDirectly
}

func (s *servicePlanner) isCutOff(node model.NodeID) bool {
	return s.view.CutOff(s.node(node), &s.Service)
}

// mustLeaveNode reports whether a task must go to another node.
func (s *servicePlanner) mustLeaveNode(t *model.Task) bool {
	// A task that has ended does not move. For a job, that would repeat its work.
	hasEnded := t.Status.State.Terminal() || hasExitedAndLingers(t)
	return !hasEnded && (s.onDrainedNode(t) || s.isStranded(t))
}

// hasExitedAndLingers reports whether the process of a task has ended, and only its network stays for its last bytes.
func hasExitedAndLingers(t *model.Task) bool {
	return t.Status.Cause.Code == model.CauseLingering
}

// mustEndBeforeSuccessor reports whether a move is stop-first, whatever the update order. The successor may still get
// its node and its image while the task runs.
func (s *servicePlanner) mustEndBeforeSuccessor(t *model.Task) bool {
	isVolume := func(m model.Mount) bool { return m.Type == model.MountVolume && !(m.Anonymous() && m.Scratch()) }
	// The volume may be on a server, and two nodes cannot tell whether their tasks write to the same files.
	hasVolumeData := t.Spec.HasData() && slices.ContainsFunc(t.Spec.Mounts, isVolume)
	replaceable := t.OnNodeLoss() == model.NodeLossReplace // its spec allows a second task beside it
	return hasVolumeData || !replaceable || s.mustStopBeforePlacement(t)
}

// mustStopBeforePlacement is stricter than mustEndBeforeSuccessor: the task is told to stop even before its successor
// gets a node. That holds for:
//   - data on the node's own disk, because the placement would give up files to which the task still writes;
//   - a pinned task, whose slot waits for the node with its data;
//   - a job, and a task whose sidecar must not run twice.
func (s *servicePlanner) mustStopBeforePlacement(t *model.Task) bool {
	return volumeplacement.MayHaveLocalData(t.Spec) || t.Pinned() || s.Spec.Mode.IsJob() || s.hasExclusiveSidecar()
}

// moveTask gives a successor to a task that must leave its node, when it is the slot's turn. It reports whether it has.
func (s *servicePlanner) moveTask(sl *slot, t *model.Task) bool {
	hasClients := t.Status.State == model.TaskRunning && !s.isLost(t) && !s.Spec.Mode.IsJob()
	if hasClients && !s.drainsAtOnce && s.rollout.moveBudget <= 0 {
		return false
	}
	if !s.mayBeginReplacing(t) {
		return false
	}
	if !s.onDrainedNode(t) && !s.seekReachableNode(t) { // it is stranded, and no other node would be better
		return false
	}
	// A task that would stop without a successor keeps running while the other tasks leave, because they may need it.
	wouldStopForGood := s.onDrainedNode(t) && !s.servesUntilReplaced(t) && !s.fitsElsewhere(t)
	if wouldStopForGood && s.waitsForOthersToLeave(t) {
		return false
	}
	s.rollout.spendBudget()
	if s.servesUntilReplaced(t) { // it keeps running for now, and stopLeavingTasks stops it later
		s.createTask(sl, s.initialDesiredState(sl), noDelay)
	} else {
		s.replaceTask(sl, t, noDelay) // this also stops t
	}
	return true
}

// seekReachableNode reports whether the successor of a stranded task would get a node that is not cut off. It looks
// only once in each plan of the service, and afterwards returns false, because each move changes the answer.
func (s *servicePlanner) seekReachableNode(t *model.Task) bool {
	settled := func(n *model.Node) bool { return s.hasElapsed(n.Meta.UpdatedAt, settleTime) }
	if s.mustDeferNodeSearch || !settled(s.node(t.Node)) {
		return false
	}
	s.mustDeferNodeSearch = true
	s.planAgainOn(agenda.Nodes, agenda.Room, agenda.Logins) // the scheduler's answer depends on these
	for o := range s.view.TasksByService(s.ID) {
		if o.Wanted() && o.Status.State < model.TaskAssigned { // it has no node yet, and may take the only free place
			return false
		}
	}
	next := model.Task{Service: s.ID, ServiceName: s.Spec.Name, Slot: t.Slot, Desired: model.DesireRunning,
		Spec: s.Spec.Task, SpecVersion: s.SpecVersion, Networks: s.Spec.Networks, Ports: s.Ports}
	return slices.ContainsFunc(scheduler.Reachable(s.draft, &next), settled)
}

// stopLeavingTasks stops those tasks of a slot that must leave their node and whose successor can take over. It returns
// the current tasks that are left to reconcile: all but those that are leaving.
func (s *servicePlanner) stopLeavingTasks(sl *slot) []*model.Task {
	current := sl.currentTasks()
	if len(current) < 2 {
		return current
	}
	next := current[len(current)-1]
	var others []*model.Task
	for _, t := range current[:len(current)-1] {
		switch {
		case !s.mustLeaveNode(t) || s.isLostAndReplaceable(t): // a lost task is replaced, and not moved
			others = append(others, t)
		case !s.onDrainedNode(t) && s.isCutOff(next.Node): // the move would gain nothing
			others = append(others, t)
		case s.mayLeaveNow(t, next) && !s.mustKeepForQuorum(t):
			s.stopTask(t)
		default: // it keeps running until its successor can take over, or the quorum allows its stop
			s.rollout.hasOldTasks = s.rollout.hasOldTasks || !s.isUpToDate(t)
		}
	}
	return append(others, next)
}

// mayLeaveNow reports whether a leaving task stops now. If its successor cannot start, a task on a drained node still
// stops, but only after the node's other tasks have left.
func (s *servicePlanner) mayLeaveNow(t, next *model.Task) bool {
	switch {
	case !s.servesUntilReplaced(t):
		return true
	case isStuckBeforeStart(next):
		return s.onDrainedNode(t) && !s.waitsForOthersToLeave(t)
	}
	return !s.isLost(next) && s.mayStopFor(t, next)
}

// computeMoveBudget returns the number of running tasks that may begin to leave now. Each slot that is starting counts
// against the parallelism, whatever the reason. So the drain of a second node waits until the tasks of the first serve
// again.
func (s *servicePlanner) computeMoveBudget(slots []*slot, parallelism uint32) int {
	mustMove := func(sl *slot) bool {
		return slices.ContainsFunc(sl.tasks, s.mustLeaveNode) || slices.ContainsFunc(sl.tasks, s.hasUnplaceableSidecar)
	}
	if !slices.ContainsFunc(slots, mustMove) { // no budget is needed
		return 0
	}
	if parallelism == 0 {
		// There is no limit. A slot spends at most one for its move, and one if it gets a task for another reason.
		return 2 * len(slots)
	}
	free := int(parallelism)
	for _, sl := range slots {
		if s.isSlotStarting(sl) && !s.hasFailedRollout(sl) && !s.isSlotOnHold(sl) {
			free--
		}
	}
	return free
}

// hasFailedRollout reports whether the rollout is paused, and one of its tasks has failed in a slot. Such a slot does
// not delay the moves of the others, because their successors keep the old version.
func (s *servicePlanner) hasFailedRollout(sl *slot) bool {
	paused := s.view.KeepsVersions(&s.Service) && !s.isUpdating() // a rollout has begun, and neither ended nor runs
	return paused && slices.ContainsFunc(sl.tasks, func(t *model.Task) bool {
		return isFromRollout(&s.Service, t) && s.failsUpdate(t)
	})
}

// isSlotStarting reports whether the newest task of a slot does not serve, but it or a successor is on the way.
func (s *servicePlanner) isSlotStarting(sl *slot) bool {
	current := sl.currentTasks()
	if len(current) == 0 {
		return true
	}
	switch t := current[len(current)-1]; {
	case s.isLost(t):
		return s.isLostAndReplaceable(t)
	case t.Status.State.Terminal():
		return s.willRestart(sl, t)
	default:
		// A successor that waits for a lost task is not on the way: it cannot start until that node returns or a user acts.
		awaitsNode := func(o *model.Task) bool { return s.isLost(o) && o.OnNodeLoss() == model.NodeLossWait }
		return !s.serves(t) && !isStuckBeforeStart(t) && !slices.ContainsFunc(sl.tasks, awaitsNode)
	}
}

// wasStoppedByHostShutdown reports whether a task's host is shutting down, and has stopped it rather than wait any
// longer for its move.
func (s *servicePlanner) wasStoppedByHostShutdown(t *model.Task) bool {
	host := s.node(t.Node).Status
	// A stop from before the node's present state has another cause.
	stopped := t.Status.State == model.TaskShutdown && !t.Meta.UpdatedAt.Before(host.Since)
	return t.Slot != 0 && host.Stopping == model.StopsHost && stopped
}

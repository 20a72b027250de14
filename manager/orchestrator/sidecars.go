package orchestrator

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A sidecar service has a slot for each task of its owner service that should run. Restarts and updates work within
// such a slot as in any other. Only the owner moves, and its sidecars get new tasks beside its successor.
//
// A servicePlanner plans one service. That is a sidecar if s.owner is set, and an owner if s.sidecars is.

// slotKey is a slot's number or, for a global service, its node.
type slotKey struct {
	slot uint32
	node model.NodeID
}

func slotKeyOf(t *model.Task) slotKey {
	if t.Slot != 0 {
		return slotKey{slot: t.Slot}
	}
	return slotKey{node: t.Node}
}

// isInWantedNamespace reports whether a task is in the network namespace that the spec asks for. For a sidecar, that is
// the namespace of an owner's task that should keep running. For any other service, it is the task's own.
func (s *servicePlanner) isInWantedNamespace(t *model.Task) bool {
	if s.owner == nil {
		return t.Owner == ""
	}
	owner := s.view.Task(t.Owner)
	return owner != nil && owner.Service == s.owner.ID && owner.Wanted()
}

// stopInWrongNamespace stops the tasks that are not in the network namespace that the spec asks for. They do not wait
// for a rollout, because their traffic might bypass a VPN.
func (s *servicePlanner) stopInWrongNamespace(slots []*slot) {
	for _, sl := range slots {
		for i, t := range sl.tasks {
			if !isToldToStop(t) && !s.isInWantedNamespace(t) {
				s.stopTask(t)
				sl.tasks[i] = s.view.Task(t.ID)
			}
		}
	}
}

// slotsForOwner returns the slots of a sidecar: one for each task of its owner that should run. While the owner
// replaces a task, two of them have the same slotKey. taskGroups has the sidecar's tasks, grouped by slotKey.
func (s *servicePlanner) slotsForOwner(taskGroups []*slot) (sidecarSlots []*slot) {
	ownerSlots := slotsOf(s.view.TasksByService(s.owner.ID))
	sidecarTasks := s.keepTasksBeside(ownerSlots, taskGroups)
	for _, ownerSlot := range ownerSlots {
		for _, ownerTask := range ownerSlot.tasks {
			if ownerTask.Wanted() && !s.isLost(ownerTask) {
				sidecarSlots = append(sidecarSlots, s.slotForOwnerTask(ownerTask, sidecarTasks[slotKeyOf(ownerTask)]))
			}
		}
	}
	return sidecarSlots
}

// keepTasksBeside returns a sidecar's tasks for each slot that its owner has. It stops and removes all others.
func (s *servicePlanner) keepTasksBeside(ownerSlots, taskGroups []*slot) map[slotKey][]*model.Task {
	ownerHasKey := map[slotKey]bool{}
	for _, sl := range ownerSlots {
		ownerHasKey[slotKey{sl.number, sl.node}] = true
	}
	kept := map[slotKey][]*model.Task{}
	for _, group := range taskGroups {
		if key := (slotKey{group.number, group.node}); ownerHasKey[key] {
			s.giveUpLost(group, slotStays) // stops waiting for tasks on nodes that are down, if their spec allows that
			kept[key] = group.tasks
		} else {
			s.clearSlot(group)
		}
	}
	return kept
}

// slotForOwnerTask returns the slot for one task of the owner. tasks are those of the sidecar with the same slotKey.
// One that still runs beside another task of the owner belongs to that task's slot. Here it is only noted, as the
// predecessor, and also as conflicting if it must end before this slot's task starts.
func (s *servicePlanner) slotForOwnerTask(owner *model.Task, tasks []*model.Task) *slot {
	key := slotKeyOf(owner)
	sl := &slot{number: key.slot, node: key.node, ownerTask: owner}
	// As for a global service itself, a node that is paused or drained takes no new task.
	sl.takesNoNewTask = key.node != "" && s.node(key.node).Spec.Availability != model.AvailabilityActive
	for _, t := range tasks {
		runsBesideOtherOwner := t.Owner != owner.ID && t.Wanted() && t.Status.State == model.TaskRunning
		if runsBesideOtherOwner {
			sl.predecessor = t // the new task keeps the spec version of t: see latestTask
		}
		switch {
		case t.Owner == owner.ID || isToldToStop(t):
			// Stopped tasks of earlier owners are the slot's history, too.
			sl.tasks = append(sl.tasks, t)
		case t.Desired == model.DesireRunning && (mustNotOverlap(t.Spec) || mustNotOverlap(s.Spec.Task)):
			sl.conflicting = append(sl.conflicting, t)
		}
	}
	return sl
}

// mustNotOverlap reports whether two tasks of a sidecar's slot must never run at once, not even beside different tasks
// of the owner.
func mustNotOverlap(t model.TaskSpec) bool {
	return t.HasData() || t.OnNodeLoss() != model.NodeLossReplace
}

// hasExclusiveSidecar reports whether the service has a sidecar that must stop before its successor starts.
func (s *servicePlanner) hasExclusiveSidecar() bool {
	return slices.ContainsFunc(s.sidecars, func(v *model.Service) bool { return mustNotOverlap(v.Spec.Task) })
}

// awaitsOwner reports whether the next task of a sidecar's slot may be prepared, but must not start yet: its owner has
// not been started, or a conflicting task blocks it.
func (s *servicePlanner) awaitsOwner(sl *slot) bool {
	ownerWaits := sl.ownerTask != nil && sl.ownerTask.Desired == model.DesireReady
	return ownerWaits || slices.ContainsFunc(sl.conflicting, s.blocksSuccessor)
}

// isOwnerDraining reports whether a task must go on serving, because its owner may still get connections.
func (p *planner) isOwnerDraining(t *model.Task) bool {
	owner := p.view.Task(t.Owner)
	drains := owner != nil && owner.Desired == model.DesireDraining && !owner.Status.State.Terminal()
	return drains && t.Status.State == model.TaskRunning
}

// awaitedSidecar returns a sidecar that has yet to serve beside a task, or nil. One that has completed or cannot be
// placed does not count.
func awaitedSidecar(view state.Shared, owner *model.Task, serves func(*model.Task) bool) *model.Service {
	for _, v := range view.Sidecars(view.Service(owner.Service)) {
		t := view.SidecarTask(owner.ID, v.ID)
		settled := t != nil && (serves(t) || t.Status.State == model.TaskComplete || isStuckBeforeStart(t))
		if !settled && isWorthAwaiting(view, v, owner) {
			return v
		}
	}
	return nil
}

// isWorthAwaiting reports whether a rollout should wait for a sidecar to serve beside owner. It should only if the
// sidecar runs beside some other task, because otherwise the wait would protect nothing.
func isWorthAwaiting(view state.Shared, sidecar *model.Service, owner *model.Task) (runs bool) {
	for t := range view.TasksByService(sidecar.ID) {
		if t.Owner == owner.ID || !t.Wanted() {
			continue
		}
		// The sidecar cannot start beside owner until this task has ended, so waiting for it would never end.
		if slotKeyOf(t) == slotKeyOf(owner) && (mustNotOverlap(t.Spec) || mustNotOverlap(sidecar.Spec.Task)) {
			return false
		}
		runs = runs || t.Status.State == model.TaskRunning && !view.Lost(t)
	}
	return runs
}

// hasUnplaceableSidecar reports whether a task has a sidecar that cannot be placed on its node.
func (s *servicePlanner) hasUnplaceableSidecar(owner *model.Task) bool {
	movable := owner.Slot != 0 && owner.Wanted() && owner.Status.State >= model.TaskAssigned
	if s.sidecars == nil || !movable || s.node(owner.Node).Status.State != model.NodeReady {
		return false
	}
	for t := range s.view.TasksByOwner(owner.ID) {
		unplaced := t.Wanted() && t.Status.State == model.TaskPending && isStuckBeforeStart(t)
		if !unplaced {
			continue
		}
		s.planAgainOn(agenda.Nodes, agenda.Room, agenda.Volumes, agenda.Logins) // the answer depends on these
		// The sidecar may be stuck for other reasons. A move helps only if this node does not suit its current spec.
		if scheduler.Misplaced(s.draft, t, owner.Node) {
			return true
		}
	}
	return false
}

// moveForSidecar replaces a task that holds up a sidecar, if another node suits them all. It reports whether it has.
func (s *servicePlanner) moveForSidecar(sl *slot, t *model.Task) bool {
	if s.mustDeferNodeSearch || !s.hasUnplaceableSidecar(t) || s.mustKeepForQuorum(t) {
		return false
	}
	if t.Status.State == model.TaskRunning && s.rollout.moveBudget <= 0 {
		return false
	}
	next := s.NextTask(t.Slot)
	next.Desired = model.DesireRunning
	next.SpecVersion = s.SpecVersion
	next.Networks = s.Spec.Networks
	next.Ports = s.Ports
	if cmp.Or(scheduler.NodeForGroup(s.draft, &next), t.Node) == t.Node { // no node suits them, or only this one
		return false
	}
	s.mustDeferNodeSearch = true // until the next plan, because this move changes the room on the nodes
	s.rollout.spendBudget()
	s.replaceTask(sl, t, noDelay)
	return true
}

// addSidecarProblem adds the problem of a running task whose rollout waits for a sidecar.
func (c *statusBuilder) addSidecarProblem(t *model.Task) {
	if c.view == nil || !isUpdating(&c.Service) {
		return
	}
	runs := func(o *model.Task) bool { return o.Status.State == model.TaskRunning }
	if v := awaitedSidecar(*c.view, t, runs); v != nil {
		c.addTaskProblem(t, "waiting for its sidecar "+v.Spec.Name, model.CausePassing.Of(""), asWait)
	}
}

// addOwnerProblems adds a problem for each task of a sidecar's owner that has ended without a successor.
func (c *statusBuilder) addOwnerProblems() {
	if c.view == nil || c.view.Owner(&c.Service) == nil {
		return
	}
	for t := range c.view.TasksByService(c.view.Owner(&c.Service).ID) {
		if !isToldToStop(t) && t.Status.State.Terminal() {
			reason := t.ShortName() + ", whose network it shares, has ended: " + cmp.Or(t.Status.Err, t.Status.Message)
			c.addProblem(model.ServiceProblem{Reason: reason, Cause: model.CauseOwner.Of(""), Failed: true})
		}
	}
}

// awaitsSidecarImage reports whether the old task of a slot must keep running for a sidecar's sake. owner is its
// prepared successor. That is so if a sidecar of owner still lacks its image, while the same sidecar runs beside the
// old task.
func (s *servicePlanner) awaitsSidecarImage(owner *model.Task) bool {
	for _, v := range s.sidecars {
		t := s.view.SidecarTask(owner.ID, v.ID)
		if t == nil || t.Spec.Container == nil {
			continue
		}
		isPulling := t.Wanted() && !isPrepared(t) && !isStuckBeforeStart(t)
		if !isPulling && !lacksImage(t) { // no pull is in progress, and none has failed
			continue
		}
		for o := range tasksInSlotOf(s.view, t) {
			// t has no image and cannot run, so a running task of its slot is the old task's sidecar.
			if o.Wanted() && o.Status.State == model.TaskRunning {
				return true
			}
		}
	}
	return false
}

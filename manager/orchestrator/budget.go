package orchestrator

import (
	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/model"
)

// The replicas of a clustered program, such as a database, are members of a quorum. A member is out while it is
// unavailable, and members.go finds these outages. Planned work (a rollout, a drain or another move) stops no healthy
// member while the outages use up the budget of its service. The budget is the parallelism of the update, or of the
// rollback.

// These are the values of the argument forDrain of blockingOutages.
const (
	stopForDrain  = true
	stopForUpdate = false
)

// blockingOutages returns the outages that use up the budget for the stop of a healthy task, or nil if the task may
// stop. forDrain is set if its node is drained.
func (m *members) blockingOutages(t *model.Task, outages []outage, forDrain bool) (counted []outage) {
	for _, o := range outages {
		// A drain ignores a member whose node is down, drained or removed, or that finds no node. Otherwise nobody
		// could drain all hosts. It also ignores the update delay.
		excused := forDrain && o.allowsDrain
		if o.slot != t.Slot && !excused {
			counted = append(counted, o)
		}
	}
	budget := int(updateConfig(m.service).Parallelism)
	if budget == 0 || len(counted) < budget || m.hasStandIn(t) {
		return nil
	}
	return counted
}

// hasStandIn reports whether another task of the slot is healthy, as at the end of a start-first replacement.
func (m *members) hasStandIn(t *model.Task) bool {
	for o := range tasksInSlotOf(m.view, t) {
		if o.ID != t.ID && m.isHealthy(o) && m.view.Node(o.Node).Status.State == model.NodeReady {
			return true
		}
	}
	return false
}

// mustKeepForQuorum reports whether planned work must not stop a task now, because too many other members are out. It
// is asked before a replacement begins, and again before the stop, because a member may fail while the successor pulls
// its image.
func (s *servicePlanner) mustKeepForQuorum(t *model.Task) bool {
	forDrain := s.onDrainedNode(t)
	// Parallelism 0 means all at once. Dry runs also drain a node without waiting.
	unlimited := updateConfig(&s.Service).Parallelism == 0 || (forDrain && s.drainsAtOnce)
	if s.members == nil || unlimited || !s.members.isHealthy(t) { // members is nil if the replicas are no quorum
		return false
	}
	if !s.outagesCached {
		s.planAgainOn(agenda.Nodes, agenda.Volumes)
		s.outages = s.members.outages()
		s.outagesCached = true
	}
	return s.members.blockingOutages(t, s.outages, forDrain) != nil
}

// mayBeginReplacing reports whether the budget lets a task get a successor. It need not be asked if the replacement is
// start-first, and the old task serves until the new one has taken over.
func (s *servicePlanner) mayBeginReplacing(t *model.Task) bool {
	startsFirst := s.orderFor(t) == model.StartFirst && s.servesUntilReplaced(t)
	return startsFirst || !s.mustKeepForQuorum(t)
}

// isHeldBack reports whether an outdated task must keep running although it has a successor. There are two reasons:
//   - The rollout has paused, so the successor has a version that has failed. Only a healthy successor may then take
//     over.
//   - Too many other members are out.
func (s *servicePlanner) isHeldBack(old *model.Task) bool {
	if s.members != nil && s.rollout.halted && s.members.isHealthy(old) {
		return !s.members.hasStandIn(old)
	}
	return s.mustKeepForQuorum(old)
}

// isSlotOnHold reports whether the successor in a slot waits for a task that is held back. Such a slot does not count
// against the parallelism, so that the rollout can go on to the member that is out, and fix it.
func (s *servicePlanner) isSlotOnHold(sl *slot) bool {
	if s.members == nil {
		return false
	}
	current := sl.currentTasks()
	if len(current) < 2 {
		return false
	}
	old, next := current[0], current[len(current)-1]
	// The successor does not wait for the old task if it was told to start, and does not need that task's volume.
	if next.Desired != model.DesireReady && !awaitsOldTasksVolume(next) {
		return false
	}
	if s.mustLeaveNode(old) { // as in stopLeavingTasks, a paused rollout does not hold it back
		return s.mustKeepForQuorum(old)
	}
	return s.isHeldBack(old)
}

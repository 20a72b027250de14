package orchestrator

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/model"
)

// A task that can get no successor leaves its node last, because the others may need it in order to move: the successor
// of an application becomes healthy only while its database runs.

// leaveLastTimeout is the time for which such a task waits while no other task leaves its node.
const leaveLastTimeout = 5 * time.Minute

// waitsForOthersToLeave reports whether a running task that gets no successor keeps running for now, because other
// tasks are still leaving its node. That node is being drained or shut down.
func (s *servicePlanner) waitsForOthersToLeave(t *model.Task) bool {
	if s.drainsAtOnce || s.Spec.Mode.IsJob() || t.Status.State != model.TaskRunning || s.isLost(t) {
		return false
	}
	waits, known := s.movingOffCache[t.Node]
	if !known {
		waits = s.areTasksMovingOff(s.node(t.Node))
		s.movingOffCache[t.Node] = waits
	}
	return waits
}

// areTasksMovingOff reports whether tasks are still on their way from a node to other nodes, and have made progress
// within leaveLastTimeout.
func (s *servicePlanner) areTasksMovingOff(n *model.Node) bool {
	s.planAgainOn(agenda.Tasks)                     // a change of any service's tasks may end the wait
	lastProgress, moving := n.Meta.UpdatedAt, false // at first, the node's last change, such as the start of its drain
	for t := range s.view.TasksByNode(n.ID) {
		if t.Slot == 0 || t.Owner != "" { // a global task does not move, and a sidecar only follows its owner
			continue
		}
		slotTasks := slices.Collect(tasksInSlotOf(s.view, t))
		hasLeft := isToldToStop(t) && isPlacedElsewhere(slotTasks[len(slotTasks)-1], n.ID)
		if hasLeft && toldToStopAt(t).After(lastProgress) {
			lastProgress = toldToStopAt(t)
		}
		moving = moving || s.movesAway(t, slotTasks)
	}
	return moving && !s.hasElapsed(lastProgress, leaveLastTimeout)
}

// toldToStopAt returns the time at which a task left the load balancers. It is meaningful only for a task that was told
// to stop.
func toldToStopAt(t *model.Task) time.Time { return t.BalancedAt }

func isPlacedElsewhere(t *model.Task, node model.NodeID) bool {
	return t.Node != node && t.Node != ""
}

// movesAway reports whether a task of any service is on its way to another node. That holds for a running task that can
// get a successor there, and for a stopped one until that successor serves. slotTasks has the tasks of its slot, the
// oldest first.
func (s *servicePlanner) movesAway(t *model.Task, slotTasks []*model.Task) bool {
	runs := t.Status.State == model.TaskRunning
	justStopped := t.Status.State == model.TaskShutdown && !s.hasPassed(toldToStopAt(t).Add(leaveLastTimeout))
	if !runs && !justStopped {
		return false
	}
	// A pinned task gets no successor on another node, and a job has no clients that a wait would protect.
	isJob := s.view.Service(t.Service).Spec.Mode.IsJob()
	if t.Pinned() || isJob {
		return false
	}
	next := slotTasks[len(slotTasks)-1] // t itself, if it has no successor yet
	switch {
	case !isPlacedElsewhere(next, t.Node):
		// No successor has another node yet. The move goes on if one is still wanted, and would find a node.
		return (runs || next.Wanted()) && !isStuckBeforeStart(next) && s.fitsElsewhere(t)
	case runs: // it runs until its successor can take over
		return !isStuckBeforeStart(next)
	}
	// t has stopped, and its successor is on another node. The move goes on until that serves, unless the slot is
	// failing. The slot counts as failing if t's predecessor or a later task has failed.
	failing := slices.ContainsFunc(slotTasks[max(slices.Index(slotTasks, t)-1, 0):], func(o *model.Task) bool {
		return o.Status.State == model.TaskFailed
	})
	isSuccessorStarting := next.Wanted() && !isStuckBeforeStart(next) && !s.serves(next)
	return isSuccessorStarting && !failing && !s.isBetweenPeriodicRuns(slotTasks)
}

// isBetweenPeriodicRuns reports whether a slot has done its work for now, like a cron job that waits for its next run.
func (s *servicePlanner) isBetweenPeriodicRuns(tasks []*model.Task) bool {
	return lastSuccess(s.view.Service(tasks[0].Service), &slot{tasks: tasks}) != nil
}

// fitsElsewhere reports whether a successor of a task would get another node. The first task of each service stands for
// the others.
func (s *servicePlanner) fitsElsewhere(t *model.Task) bool {
	fits, known := s.fitsElsewhereCache[t.Service]
	if !known {
		s.planAgainOn(agenda.Nodes, agenda.Services, agenda.Room, agenda.Logins, agenda.Volumes)
		fits = scheduler.FitsElsewhere(s.draft, t)
		s.fitsElsewhereCache[t.Service] = fits
	}
	return fits
}

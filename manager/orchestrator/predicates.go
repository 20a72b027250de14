package orchestrator

import (
	"iter"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// This file names the questions about tasks, nodes and services that the whole package asks.

// isToldToStop reports whether a task's desired state is Draining, Shutdown or Remove. Any other task is a current one
// of its slot, even if it has ended by itself.
func isToldToStop(t *model.Task) bool { return t.Desired > model.DesireRunning }

// isUnhealthy reports whether a task fails its health check, and its node lets it keep running.
func isUnhealthy(t *model.Task) bool { return t.Status.Ailing() }

// isStuckBeforeStart reports whether a task cannot get a node or its volume, and time alone does not help.
func isStuckBeforeStart(t *model.Task) bool { return t.Status.HeldUp() }

// isDrainedOrShuttingDown reports whether the tasks of a node must leave it.
func isDrainedOrShuttingDown(n *model.Node) bool { return state.Empties(n) }

// hasVIPsAndPorts reports whether the allocator has given a service the virtual IPs and ports for its current spec.
func hasVIPsAndPorts(s *model.Service) bool { return s.Allocated == s.SpecVersion }

// tasksInSlotOf iterates over all tasks in the slot of t, including t, the oldest first.
func tasksInSlotOf(view state.Shared, t *model.Task) iter.Seq[*model.Task] {
	return view.TasksBeside(t)
}

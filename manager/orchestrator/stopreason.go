package orchestrator

import (
	"github.com/swarmnet/swarmnet/model"
)

// stopReason says why a task is stopped now. It returns "" if the task has ended by itself, or was told to stop before.
func (s *servicePlanner) stopReason(t *model.Task, desired model.DesiredState) string {
	n := s.node(t.Node)
	stoppedByNode := t.Status.State == model.TaskShutdown
	endedByItself := t.Status.State.Terminal() && !stoppedByNode
	switch {
	case isToldToStop(t) || endedByItself:
		return ""
	case s.Removing:
		return "service removed"
	case n.Status.Stopping == model.StopsHost:
		return "node shut down"
	case t.Owner != "" && !s.isInWantedNamespace(t) && t.Spec.NetworkMode == s.Spec.Task.NetworkMode: // not an update
		return "stopped with " + t.Spec.SidecarOf()
	case stoppedByNode:
		return "stopped by its node"
	case isDrainedOrShuttingDown(n):
		return "node drained"
	case desired == model.DesireRemove:
		return "no longer needed"
	case t.Displaced && s.draft.View().NeedsAnotherRoute(*t):
		return "network became internal"
	case t.Displaced:
		return "rebalanced"
	case !s.isUpToDate(t) && s.Update.State == model.UpdateRollingBack:
		return "rolled back"
	case !s.isUpToDate(t), s.isExcludedByUpdate(t):
		return "updated"
	case s.hasUnplaceableSidecar(t):
		return "moved for a sidecar"
	case s.isStranded(t):
		return "node cut off"
	}
	return "another task has its slot"
}

package orchestrator

import (
	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/model"
)

// As in Swarm, a change of only the constraints keeps the tasks whose nodes meet the new ones. Such a task has its old
// spec and version until it ends. Its successor gets the current ones.

// constraintsReplace reports whether a task must be replaced because the constraints of its service have changed. node
// is the task's node.
func constraintsReplace(s *model.Service, t *model.Task, node *model.Node) bool {
	switch {
	case t.Spec.SameConstraints(s.Spec.Task):
		return false
	case t.Status.State < model.TaskAssigned || t.Node == "": // it has no place to keep
		return true
	case !s.Spec.Mode.IsJob() && (s.Update.Settled() || s.Update.Rebalancing()):
		// The rollout has kept it. Like the tasks that the rollout has created, it stays if its node's labels change later.
		return false
	}
	return !model.Placement{Constraints: s.Spec.Task.Placement.Constraints}.Matcher()(*node)
}

// isExcludedByUpdate is constraintsReplace for a task of the planner's service.
func (s *servicePlanner) isExcludedByUpdate(t *model.Task) bool {
	if t.Spec.SameConstraints(s.Spec.Task) {
		return false
	}
	if !s.Update.Settled() || (s.Spec.Mode.IsJob() && !t.Status.State.Terminal()) {
		s.planAgainOn(agenda.Nodes) // the answer depends on their labels
	}
	return constraintsReplace(&s.Service, t, s.node(t.Node))
}

// mustRestartElsewhere reports whether a job's task has yet to do its work, on a node that new constraints exclude.
func (s *servicePlanner) mustRestartElsewhere(t *model.Task) bool {
	return !t.Status.State.Terminal() && !hasExitedAndLingers(t) && s.isExcludedByUpdate(t)
}

// needsNewSpec reports whether a task is outdated in more than its ports, and in more than constraints that its node
// meets.
func (c *statusBuilder) needsNewSpec(t *model.Task) bool {
	return differsFromSpec(&c.Service, t) || constraintsReplace(&c.Service, t, c.node(t.Node))
}

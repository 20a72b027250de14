package release

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// LacksOnlyNodes reports whether no rollout is unfinished, and each problem of a service is a slot without a node.
func LacksOnlyNodes(s model.Service, status model.ServiceStatus) bool {
	hasOtherCause := func(p model.ServiceProblem) bool {
		code := p.Why().Code
		isUnplaced := p.TaskState < model.TaskAssigned && (code == model.CauseNoNode || code == model.CauseOwner)
		// Only a task whose node is down is a failure without a cause while it runs.
		isLost := p.Failed && p.TaskState == model.TaskRunning && code == ""
		runsNowhere := p.Task == "" && status.Desired == 0
		return code != model.CauseAwaitsNode && !isUnplaced && !isLost && !runsNowhere
	}
	hasProblems := len(status.Problems) > 0
	return !s.Spec.Mode.IsJob() && s.Update.Settled() && hasProblems && !slices.ContainsFunc(status.Problems, hasOtherCause)
}

// HasRun reports whether each slot of a service has started its current release, so that nothing of the last change is
// left to do. tasks are all of the service, with those that have ended.
func HasRun(s model.Service, status model.ServiceStatus, tasks []model.Task) bool {
	slots := map[uint32]bool{}
	for _, t := range tasks {
		isCurrent := t.SpecVersion >= s.Update.SpecVersion || t.Spec.EqualExceptConstraints(s.Spec.Task)
		hasFailed := t.Status.State == model.TaskFailed || t.Status.State == model.TaskRejected
		hasStarted := t.Node != "" && t.Status.State >= model.TaskRunning && !hasFailed
		if isCurrent && hasStarted && t.Slot <= s.Spec.Replicas {
			slots[t.Slot] = true
		}
	}
	if s.Spec.Mode.PerNode() { // all its tasks have the slot 0, and it does not count the nodes that are down
		return len(slots) > 0 && status.Running == status.Desired
	}
	return len(slots) >= int(status.Desired)
}

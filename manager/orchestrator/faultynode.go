package orchestrator

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A task may fail through a fault of its node, such as a full disk. Such a failure is excused: it counts neither as a
// restart attempt nor against an update, and another node gets a try.

// maxExcusedFailures is the number of nodes that a slot tries before it blames its spec. The spec may be the cause
// after all, as with an image that is too large for every disk.
const maxExcusedFailures = 3

// failedByNode reports whether a task has ended through a fault of its node.
func failedByNode(t *model.Task) bool {
	return t.Status.State == model.TaskRejected && t.Status.Why().OfNode()
}

// mayHaveBegun reports whether containerd may have started the command of a rejected task before it stopped answering.
func mayHaveBegun(t *model.Task) bool {
	why := t.Status.Why()
	stuckInRuntime := why.Code == model.CauseStuck && why.Subject == "" // a subject would name a mount that hangs
	return why.Code == model.CauseContainerd || stuckInRuntime
}

// isExcusedFailure reports whether the failure of a task does not count, and another node gets a try. slot has all
// tasks of its slot. A second failure on one node counts, because the scheduler has found no better.
func isExcusedFailure(slot []*model.Task, t *model.Task) bool {
	mustNotRepeat := t.Spec.Restart.Condition == model.RestartNone && mayHaveBegun(t)
	if !failedByNode(t) || mustNotRepeat {
		return false
	}
	var tried []model.NodeID
	for _, o := range slot {
		if o.Meta.Created < t.Meta.Created && o.SpecVersion == t.SpecVersion && failedByNode(o) {
			tried = append(tried, o.Node)
		}
	}
	return len(tried) < maxExcusedFailures && !slices.Contains(tried, t.Node)
}

// isNodeToBlame reports whether the failure of a task is its node's fault, and so must not pause or roll back an
// update.
func (s *servicePlanner) isNodeToBlame(sl *slot, t *model.Task) bool {
	if !failedByNode(t) { // the node has not rejected it, but may have been lost or restarted
		return endedWithNode(t)
	}
	if isExcusedFailure(sl.tasks, t) {
		return true
	}
	// The slot has no excuses left, as when it is bound to the faulty node. The node is still to blame if the slot tries
	// again, and another task of the rollout shows that the spec works.
	if !s.willRestart(sl, t) {
		return false
	}
	for o := range s.view.TasksByService(s.ID) {
		if isFromRollout(&s.Service, o) && o.Status.State == model.TaskRunning {
			return true
		}
	}
	return false
}

// onFaultyNode reports whether a slot has a task on a node that reports a fault of its disk, its runtime, its starts or
// its networks.
func (s *servicePlanner) onFaultyNode(sl *slot) bool {
	hindersStarts := func(f model.PartFailure) bool { return f.OfHost() || f.Part == model.PartNetworks }
	return slices.ContainsFunc(sl.tasks, func(t *model.Task) bool {
		return t.Wanted() && slices.ContainsFunc(s.node(t.Node).Failures, hindersStarts)
	})
}

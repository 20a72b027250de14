package orchestrator

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// recoveredAfter is the time that a task must have run to end a series of failures.
const recoveredAfter = 10 * time.Minute

// trimHistory removes old ended tasks. It keeps a few of each slot for users, and those that later plans need.
func (s *servicePlanner) trimHistory(slots []*slot) {
	limit := limits.History(s.clusterSpec, s.Spec.Task.Restart.MaxAttempts)
	for _, sl := range slots {
		// A task that has ended but was not told to stop has no successor yet, and is no history.
		ended := slices.DeleteFunc(slices.Clone(sl.tasks), func(t *model.Task) bool {
			return !t.Status.State.Terminal() || !isToldToStop(t)
		})
		keepCount := int(limit)
		awaitsSuccessor := s.isSlotDown(sl) || len(sl.currentTasks()) > 1 // two current tasks are a replacement in progress
		// These tasks record which faulty nodes the slot has tried: see isExcusedFailure.
		if awaitsSuccessor && slices.ContainsFunc(ended, failedByNode) {
			keepCount = max(keepCount, maxExcusedFailures+1)
		}
		// While the slot's successor starts elsewhere, movesAway needs the last task on the drained node.
		if len(ended) > 0 && isDrainedOrShuttingDown(s.node(ended[len(ended)-1].Node)) {
			keepCount = max(keepCount, 1)
		}
		// The allocator recognises a successor by the task before it, and then gives it addresses first.
		lacksAddresses := func(t *model.Task) bool {
			return t.Status.State == model.TaskNew || s.view.AwaitsEndpoints(t)
		}
		if keepCount == 0 && slices.ContainsFunc(sl.currentTasks(), lacksAddresses) {
			keepCount = 1
		}
		firstFailure, keepFrom := keptHistory(ended, keepCount)
		// Until the rollout reaches the slot, each new task there copies the spec version of this one.
		versionRecord := s.outdatedTask(sl)
		success := lastSuccess(&s.Service, sl) // without it, a job or periodic task would not count as done
		for i, t := range ended {
			surplus := i < keepFrom && t != firstFailure && t != versionRecord && t != success
			if surplus || t.Desired == model.DesireRemove {
				s.draft.Do(state.RemoveTask{ID: t.ID})
			}
		}
	}
}

// keptHistory chooses at most limit of a slot's ended tasks to keep. Normally these are the newest ones,
// ended[keepFrom:]. keepFrom is negative if there are fewer than limit.
//
// If a series of failures began before them and continues among them, its first failure often shows the cause. It is
// then returned as firstFailure, and is kept instead of the oldest of the others.
func keptHistory(ended []*model.Task, limit int) (firstFailure *model.Task, keepFrom int) {
	keepFrom = len(ended) - limit
	if keepFrom <= 0 || limit < 2 { // all are kept, or the only place goes to the newest
		return nil, keepFrom
	}
	for i, t := range ended {
		if endsSeries(t) {
			firstFailure = nil
		}
		failed := t.Status.State == model.TaskFailed || t.Status.State == model.TaskRejected
		isAmongNewest := i >= keepFrom
		switch {
		case failed && !isAmongNewest && firstFailure == nil: // a series begins
			firstFailure = t
		case failed && isAmongNewest && firstFailure != nil: // the series continues among the newest tasks
			return firstFailure, keepFrom + 1
		}
	}
	return nil, keepFrom
}

// endsSeries reports whether an ended task shows that its slot had recovered from earlier failures.
func endsSeries(t *model.Task) bool {
	return lifetime(t) >= recoveredAfter || t.Status.State == model.TaskComplete
}

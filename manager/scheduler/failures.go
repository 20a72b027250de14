package scheduler

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// weightPerRank is the weight of failures that puts a node one rank behind the others, whatever their load. A task
	// that the node has rejected has this weight. One that has started and failed has 1, because the node is seldom the
	// cause.
	weightPerRank = 3
	// failureMemory is the time for which a failure counts.
	failureMemory = 15 * time.Minute
)

// failureWeights returns the weight of the recent failures on each node, for one version of a service's spec. A task
// that has ended with a restart of its node has not failed by itself, and does not count.
func failureWeights(tasks []*model.Task, version uint64, now time.Time) map[model.NodeID]int {
	weights := map[model.NodeID]int{}
	for _, t := range tasks {
		switch {
		case t.SpecVersion != version || now.Sub(t.Meta.UpdatedAt) > failureMemory: // UpdatedAt is the time of its end
		case t.Status.State == model.TaskRejected:
			weights[t.Node] += weightPerRank
		case t.Status.State == model.TaskFailed && t.Status.Why().Code != model.CauseNodeRestarted:
			weights[t.Node]++
		}
	}
	return weights
}

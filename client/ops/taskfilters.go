package ops

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/model"
)

// ListedTask is a task with its service.
type ListedTask struct {
	model.Task
	// Of has at least the labels and the mode of the service if NeedsServices says so. It is zero for a removed one.
	Of model.Service
}

// TaskFacts gives the filters of tasks the other objects that they need.
type TaskFacts struct {
	Service func(ref string) (model.ServiceID, error)
	Node    func(ref string) (model.NodeID, error)
	// AsSwarm is set for a client that shows SwarmDesiredState, so that its filter agrees with its list.
	AsSwarm bool
}

// NeedsServices reports whether filters read ListedTask.Of even without TaskFacts.AsSwarm.
func NeedsServices(args filter.Args) bool {
	isComplete := func(state string) bool { return strings.EqualFold(state, "complete") }
	return args.Has("label") || slices.ContainsFunc(args["desired-state"], isComplete)
}

// Filters returns the filters of tasks.
func (f TaskFacts) Filters() filter.Table[ListedTask] {
	states := strings.Fields("ready running draining shutdown remove complete accepted")
	return filter.Table[ListedTask]{
		"id":            filter.Prefix(func(t ListedTask) model.TaskID { return t.ID }),
		"name":          filter.Prefix(func(t ListedTask) string { return t.Name() }),
		"node":          filter.Parsed(f.Node, func(t ListedTask, id model.NodeID) bool { return t.Node == id }),
		"service":       filter.Parsed(f.Service, func(t ListedTask, id model.ServiceID) bool { return t.In() == id }),
		"label":         filter.Label(ListedTask.labels),
		"desired-state": filter.Choice(states, f.isDesired),
		"runtime":       runtimeKey[ListedTask](),
	}
}

func (t ListedTask) labels() map[string]string {
	if t.Of.ID == "" { // `docker stack rm` waits for the tasks of removed services
		return t.Spec.Labels
	}
	return t.Of.Spec.Labels
}

// isDesired compares a desired state. Only Swarm has complete, and only we have draining.
func (f TaskFacts) isDesired(t ListedTask, state string) bool {
	if state == "complete" || f.AsSwarm && state != "draining" {
		return SwarmDesiredState(t.Task, t.Of) == state
	}
	return t.Desired.String() == state
}

// SwarmDesiredState returns the desired state of a task in Docker's API. It is shutdown for a task that drains, so that
// proxies stop using it.
func SwarmDesiredState(t model.Task, s model.Service) string {
	switch {
	case t.Desired == model.DesireRemove:
		return "remove"
	case s.Spec.Mode.IsJob() && (t.Wanted() || t.Status.State == model.TaskComplete):
		return "complete"
	case !t.Wanted():
		return "shutdown"
	}
	return t.Desired.String()
}

// Package backends decides which tasks of a service should get traffic from a proxy. Docker's API, the CLI, the
// dashboard and the Go client all ask it. It is pure.
//
// It follows gossip.Usable, the rule of the nodes' own load balancers, as far as the managers' state allows.
// docs/reference/api-clients.md has the rule for programs in other languages.
package backends

import "github.com/swarmnet/swarmnet/model"

// rank orders tasks by the likelihood that they answer. A service's backends are its tasks with the best rank.
type rank uint8

const (
	healthy     rank = iota
	nodeAwaited      // its node's daemon was stopped, or its node was lost together with most others
	unhealthy        // it keeps running with on-unhealthy: report
	nodeDown         // it may still run, because only its node's daemon may be down
	never
)

// Choice is the choice of backends among the tasks that were added to it.
type Choice struct {
	nodes map[model.NodeID]model.NodeStatus
	best  map[model.ServiceID]rank
}

// NewChoice returns a choice without tasks. The nodes that are ready may be left out.
func NewChoice(nodes []model.Node) Choice {
	c := Choice{map[model.NodeID]model.NodeStatus{}, map[model.ServiceID]rank{}}
	for _, n := range nodes {
		c.nodes[n.ID] = n.Status
	}
	return c
}

// Add lets tasks of any services compete. A task may be added again.
func (c Choice) Add(tasks ...model.Task) {
	for _, t := range tasks {
		c.best[t.In()] = min(c.bestOf(t.In()), c.rankOf(t))
	}
}

// Includes reports whether a task should get traffic.
func (c Choice) Includes(t model.Task) bool {
	r := c.rankOf(t)
	return r != never && r <= c.bestOf(t.In())
}

// Withholds reports whether a task seems to serve by its desired and its current state, but should get no traffic.
func (c Choice) Withholds(t model.Task) bool { return isRunningInService(t) && !c.Includes(t) }

// IsLastResort reports whether a task is included only because no healthy one was added. The answer of Includes is then
// final only after all running tasks of its service have been added.
func (c Choice) IsLastResort(t model.Task) bool { return c.Includes(t) && c.rankOf(t) != healthy }

func (c Choice) bestOf(service model.ServiceID) rank {
	if r, ok := c.best[service]; ok {
		return r
	}
	return never
}

func (c Choice) rankOf(t model.Task) rank {
	node := c.nodes[t.Node]
	// Only a service's own task is a last resort while it is unhealthy, not a standalone container.
	keptUnhealthy := t.Status.Ailing() && !t.Standalone()
	passesChecks := t.Status.Health == model.HealthNone || t.Status.Health == model.Healthy
	hasStopped := t.Status.Unkillable() || t.Status.Cause.Code == model.CauseLingering
	// A fenced task stops by itself, and its node cannot report that.
	mayBeFenced := node.State == model.NodeDown && t.Spec.OnNodeLoss() == model.NodeLossFence
	switch {
	case !isRunningInService(t), hasStopped, mayBeFenced, !passesChecks && !keptUnhealthy:
		return never
	case node.State == model.NodeDown:
		return nodeDown
	case keptUnhealthy:
		return unhealthy
	// Other disconnected nodes are back or down within seconds. When a manager restarts, most nodes are among them, and
	// a proxy that polls just then would overload the few remaining tasks until its next poll.
	case node.State == model.NodeDisconnected && !node.Awaited.IsZero():
		return nodeAwaited
	}
	return healthy
}

func isRunningInService(t model.Task) bool {
	return t.In() != "" && t.Desired == model.DesireRunning && t.Status.State == model.TaskRunning
}

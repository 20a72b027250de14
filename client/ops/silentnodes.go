package ops

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// taskHosts has the nodes of a service's running tasks. The value is true if the command verifies a task there.
type taskHosts map[model.NodeID]bool

// checkHosts names the hosts that do not answer, and reports whether the verification stands. A task counts as running
// until its node is down, but the node's silence proves nothing. So the verification fails, once for each node, as soon
// as the managers have decided.
func (w *serviceWait) checkHosts(ctx context.Context, hosts taskHosts) (stands bool) {
	nodes, _ := w.client.Nodes(ctx) // without an answer, the state of the tasks stands
	stands = true
	for _, n := range nodes {
		verifies, hasTask := hosts[n.ID]
		isSilent := n.Status.State == model.NodeDisconnected || (verifies && n.Status.State == model.NodeDown)
		if !hasTask || !isSilent || w.silentNodes[n.ID] {
			continue
		}
		w.silentNodes[n.ID] = true
		w.Note("node " + n.Name() + " does not answer, so its tasks of " + w.asked.Spec.Name + " may have ended")
		if verifies {
			stands = false
			w.awaitNodeVerdict(ctx, n.ID)
		}
	}
	return stands
}

// awaitNodeVerdict returns when a node is back or down, or the managers have given it more time, as for a reboot.
func (w *serviceWait) awaitNodeVerdict(ctx context.Context, id model.NodeID) {
	for {
		nodes, err := w.client.Nodes(ctx)
		isUndecided := func(n Node) bool {
			return n.ID == id && n.Status.State == model.NodeDisconnected && n.Status.Awaited.IsZero()
		}
		if err != nil || !slices.ContainsFunc(nodes, isUndecided) || !wake.Sleep(ctx, verifyPeriod) {
			return
		}
	}
}

// withoutDownNodes leaves out the tasks on nodes that are down. A global service keeps them, but they make no progress.
func (c Client) withoutDownNodes(ctx context.Context, tasks []model.Task) []model.Task {
	nodes, _ := c.Nodes(ctx) // without an answer, all tasks stay
	down := map[model.NodeID]bool{}
	for _, n := range nodes {
		down[n.ID] = n.Status.State == model.NodeDown
	}
	return slices.DeleteFunc(slices.Clone(tasks), func(t model.Task) bool { return down[t.Node] })
}

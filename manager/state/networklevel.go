package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// whyTooOldForNetwork returns the reason why a node cannot have an endpoint on a network, or "". An older agent would
// give it no routes to additional subnets, and no multicast.
func whyTooOldForNetwork(node model.Node, n model.Network) string {
	if node.Description.FeatureLevel >= n.AgentLevel() {
		return ""
	}
	return "its swarmnet is too old for network " + n.Spec.Name
}

// whyTooOldForTaskNetworks is whyTooOldForNetwork for all networks of a task.
func (s *State) whyTooOldForTaskNetworks(t model.Task, node model.Node) string {
	if node.Description.FeatureLevel >= s.Level() {
		return ""
	}
	for e := range s.EndpointsByTask(t.ID) {
		n, _ := s.Network(e.Network)
		if why := whyTooOldForNetwork(node, n); why != "" {
			return why
		}
	}
	return ""
}

// orphanTasksOnNewerNetworks ends the tasks whose networks a node is too old for, so that other nodes get them. The
// node has been downgraded, or was down when the network grew.
func (x *tx) orphanTasksOnNewerNetworks(node model.Node) {
	if node.Description.FeatureLevel >= x.s.Level() {
		return
	}
	for _, t := range slices.Collect(x.s.TasksByNode(node.ID)) {
		if why := x.s.whyTooOldForTaskNetworks(t, node); why != "" && mayRun(t) && !t.Standalone() {
			t.Status = model.TaskStatus{State: model.TaskOrphaned, At: x.m.At, Message: "given up: " + why}
			x.endTask(t)
		}
	}
}

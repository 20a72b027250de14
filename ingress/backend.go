package ingress

import (
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// divide sorts backends by the connections that they get. Usable backends accept new connections. The others only keep
// their old ones: they drain, or are lost (see Task.Lost).
func divide[T any](all []T, usable, lost func(T) bool) (accepting, draining, gone []T) {
	for _, b := range all {
		switch {
		case usable(b):
			accepting = append(accepting, b)
		case lost(b):
			gone = append(gone, b)
		default:
			draining = append(draining, b)
		}
	}
	return accepting, draining, gone
}

// lost reports whether an endpoint's task will soon be unable to serve even its old connections: it was told to stop,
// or its node is dead or out of reach.
func lost(set model.AssignmentSet, view gossip.View, ep model.PeerEndpoint) bool {
	dead := view.Nodes[ep.Node] == gossip.Dead || set.Nodes[ep.Node].Status.State == model.NodeDown
	return ep.Node != set.Self && dead || !view.Reaches(set, ep) || ep.Desired >= model.DesireShutdown
}

package gossip

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Usable returns the endpoints of a service that accept new connections, in their order.
//
// Raft limits the effect of gossip. An endpoint is never usable if it is not placed, if it is to stop, or if it is
// Gone. A row is only used if it comes from the node to which the endpoint is bound. Within these limits, the
// owner's row is newer than the managers' state.
//
// A node is in doubt if memberlist considers it dead, or if the managers have lost its session. Its endpoints
// are only used if no other node has any. If all nodes are in doubt, those are used that memberlist considers alive,
// because the managers' state may be old. If memberlist considers all of them dead, all are used. Otherwise, a
// restart of the daemon or a network partition would interrupt a service although its tasks work.
//
// Unhealthy endpoints follow those in doubt whose nodes are alive. Given-up endpoints without a row are used only if
// no other is reached. Endpoints that the data path does not reach come last of all.
//
// While a Preferred endpoint certainly serves, only the preferred ones are considered.
func Usable(set model.AssignmentSet, view View, eps []model.PeerEndpoint) []model.PeerEndpoint {
	eps = onlyPreferred(set, view, eps)
	var sure, alive, unhealthy, doubtful, unconfirmed, unreached []model.PeerEndpoint
	for _, ep := range eps {
		if !ready(set, view, ep) {
			continue
		}
		if !view.Reaches(set, ep) {
			unreached = append(unreached, ep)
			continue
		}
		row, _ := view.Row(ep.ID, ep.Node)
		// The managers no longer follow a given-up task, so it may have ended. But its row may also be late, because one
		// of the two daemons has just started.
		if ep.GivenUp && row.State == EndpointUnknown {
			unconfirmed = append(unconfirmed, ep)
			continue
		}
		doubtful = append(doubtful, ep)
		if row.State == EndpointUnhealthy {
			if !inDoubt(set, view, ep.Node) {
				unhealthy = append(unhealthy, ep)
			}
			continue
		}
		if view.Nodes[ep.Node] == Alive {
			alive = append(alive, ep)
		}
		if !inDoubt(set, view, ep.Node) || keepsClients(set, view, ep) {
			sure = append(sure, ep)
		}
	}
	// A set from the gossip tables may be old, as after a restore. Then endpoints without a row may have ended long ago,
	// and must not displace those in doubt that have one.
	hasRow := func(ep model.PeerEndpoint) bool {
		_, ok := view.Row(ep.ID, ep.Node)
		return ok
	}
	if set.TablesRevision != 0 && !slices.ContainsFunc(sure, hasRow) && slices.ContainsFunc(alive, hasRow) {
		sure = nil
	}
	for _, best := range [][]model.PeerEndpoint{sure, alive, unhealthy, doubtful, unconfirmed} {
		if len(best) > 0 {
			return firstChoice(view, best)
		}
	}
	return firstChoice(view, unreached)
}

// onlyPreferred returns the preferred endpoints if one of them certainly serves, and otherwise all.
func onlyPreferred(set model.AssignmentSet, view View, eps []model.PeerEndpoint) []model.PeerEndpoint {
	serves := func(ep model.PeerEndpoint) bool {
		if !ep.Preferred {
			return false
		}
		row, _ := view.Row(ep.ID, ep.Node)
		return row.State == EndpointReady && view.Nodes[ep.Node] != Dead && view.Reaches(set, ep) && ready(set, view, ep)
	}
	if !slices.ContainsFunc(eps, serves) {
		return eps
	}
	return slices.DeleteFunc(slices.Clone(eps), func(ep model.PeerEndpoint) bool { return !ep.Preferred })
}

// firstChoice drops the endpoints that the managers have given up, and then those that lack a sidecar, if others can
// take their place. The other containers of a task may still serve.
func firstChoice(view View, eps []model.PeerEndpoint) []model.PeerEndpoint {
	isGivenUp := func(ep model.PeerEndpoint) bool { return ep.GivenUp && !ep.Preferred }
	// A set with given-up endpoints may be old, so only a row shows that another one still exists.
	replacesThem := func(ep model.PeerEndpoint) bool {
		_, hasRow := view.Row(ep.ID, ep.Node)
		return hasRow && !ep.GivenUp
	}
	if slices.ContainsFunc(eps, isGivenUp) && slices.ContainsFunc(eps, replacesThem) {
		eps = slices.DeleteFunc(eps, isGivenUp)
	}
	if slices.ContainsFunc(eps, func(ep model.PeerEndpoint) bool { return !ep.LacksSidecar }) {
		eps = slices.DeleteFunc(eps, func(ep model.PeerEndpoint) bool { return ep.LacksSidecar })
	}
	return eps
}

// ready reports whether an endpoint's task accepts connections, provided that its node is alive.
func ready(set model.AssignmentSet, view View, ep model.PeerEndpoint) bool {
	if ep.Node == "" || ep.Desired != model.DesireRunning || ep.State.Terminal() {
		return false
	}
	if view.Gone(set, ep) {
		return false
	}
	row, ok := view.Row(ep.ID, ep.Node)
	if !ok || row.State == EndpointUnknown {
		return ep.State == model.TaskRunning
	}
	// If a task has reached the state running, it was up before, so the row is late. A sandbox may run several times.
	task := ep.Service != "" && set.Services[ep.Service].Spec.Mode.OwnsTasks()
	if view.Nodes[ep.Node] == CutOff && !task { // the row may be from an earlier run
		return ep.State == model.TaskRunning
	}
	late := row.State == EndpointUp && ep.State == model.TaskRunning && task
	return row.State == EndpointReady || row.State == EndpointUnhealthy || late
}

// keepsClients reports whether an endpoint of a service with affinity stays in use while its node has no session. It
// does if memberlist considers the node alive. Otherwise each restart of a manager would move clients.
func keepsClients(set model.AssignmentSet, view View, ep model.PeerEndpoint) bool {
	alive := view.Nodes[ep.Node] == Alive && set.Nodes[ep.Node].Status.State != model.NodeDown
	return alive && set.Services[ep.Service].Spec.Affinity != model.AffinityNone
}

// inDoubt reports whether a node may be gone. It returns false for this node.
func inDoubt(set model.AssignmentSet, view View, n model.NodeID) bool {
	state := set.Nodes[n].Status.State
	absent := state == model.NodeDisconnected || state == model.NodeDown
	return n != set.Self && (view.Nodes[n] == Dead || absent)
}

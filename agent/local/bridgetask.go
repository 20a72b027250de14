package local

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// If a service has no network, or only internal ones, its tasks cannot reach other networks through the cluster's
// networks, and ports in host mode could not lead to them. So these tasks get an endpoint on the predefined bridge of
// their node. The managers do not know it. The addresses belong to the node, so tasks of earlier versions get one,
// too. A task with only internal networks uses it for nothing but these ports: see overlay.Interface.OnlyReplies.

// NeedsBridge reports whether a service's task needs an endpoint on its node's bridge. Tasks with a port in ingress
// mode do not, because they have the ingress network.
func NeedsBridge(set model.AssignmentSet, t model.Task) bool {
	if t.Standalone() || t.Status.State.Terminal() || t.Spec.NetworkMode != "" {
		return false
	}
	published := false
	for _, p := range t.Ports {
		if p.Mode == model.PublishIngress {
			return false
		}
		published = true
	}
	if !published {
		return len(t.Networks) == 0
	}
	for _, a := range t.Networks {
		n, ok := set.Networks[a.Network]
		routesPorts := n.RoutesPorts()
		// A task keeps the way to its ports if the network changes whether it is internal.
		if ep, has := set.Endpoints[model.EndpointIDOf(t.ID, n.ID)]; has && !n.Spec.LAN {
			routesPorts = ep.DefaultRoute
		}
		if !ok || routesPorts {
			return false
		}
	}
	return true
}

// BridgeTasks assigns an address on the bridge to the tasks in set that need one, and releases the addresses of
// others. If all is false, set may be outdated, and no address is released. without is the number of tasks for which
// there was no free address.
func (s State) BridgeTasks(set model.AssignmentSet, all bool) (next State, without int) {
	id := model.PredefinedNetworkID(model.DriverBridge)
	n := s.Networks[id]
	var gone, fresh []model.TaskID
	for t := range n.Tasks {
		if task, there := set.Tasks[t]; all && (!there || !NeedsBridge(set, task)) {
			gone = append(gone, t)
		}
	}
	for t, task := range set.Tasks {
		if _, has := n.Tasks[t]; !has && NeedsBridge(set, task) {
			fresh = append(fresh, t)
		}
	}
	if len(gone) == 0 && (len(fresh) == 0 || !n.Allocated()) {
		return s, len(fresh)
	}
	slices.Sort(gone)
	for _, t := range gone {
		s = s.free(model.Endpoint{Network: id, Addrs: n.Tasks[t]})
	}
	n = s.Networks[id]
	n.Tasks = maps.Clone(n.Tasks)
	for _, t := range gone {
		delete(n.Tasks, t)
	}
	switch {
	case len(n.Tasks) == 0 && len(fresh) == 0:
		n.Tasks = nil
	case n.Tasks == nil:
		n.Tasks = map[model.TaskID][]netip.Prefix{}
	}
	s = s.withNetwork(n)
	held := s.held(id)
	slices.Sort(fresh)
	for i, t := range fresh {
		for _, sub := range n.usableBy(set.Tasks[t].Spec).Subnets {
			addr := choose(sub, n.Freed, held)
			if !addr.IsValid() {
				delete(n.Tasks, t)
				return s, len(fresh) - i
			}
			held[addr] = model.ShortID(t)
			n.Tasks[t] = append(n.Tasks[t], netip.PrefixFrom(addr, sub.Prefix.Bits()))
		}
	}
	return s, 0
}

// bridgeEndpoint returns the endpoint of a service's task on the bridge. Published ports lead to it.
func bridgeEndpoint(t model.Task, self model.NodeID, addrs []netip.Prefix) model.PeerEndpoint {
	id := model.PredefinedNetworkID(model.DriverBridge)
	return model.PeerEndpoint{
		Endpoint: model.Endpoint{
			ID: model.EndpointID(model.DeriveID("endpoint", string(t.ID), string(id))), Network: id, Task: t.ID, Service: t.Service, Node: self,
			MAC: model.MACFor(addrs[0].Addr()), Addrs: addrs, DefaultRoute: true,
		},
		TaskName: t.Name(), Slot: t.Slot, Desired: t.Desired, State: t.Status.State,
	}
}

package state

import (
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
)

// This file has what the steps of a network's change wait for. The allocator decides by it, and users read it.

// ShouldEncrypt reports whether a network is encrypted once its change has ended.
func (s *State) ShouldEncrypt(n model.Network) bool {
	return n.WantsEncryption(s.cluster.v.Spec.Encryption.All)
}

// NetworkAwaits returns what keeps a changing network from its next step, or "". It completes "waits for".
func (s *State) NetworkAwaits(n model.Network) string {
	if names := s.Lagging(n); len(names) > 0 {
		return "these nodes to apply it: " + shortList(names)
	}
	if why := s.SwitchAwaits(n); why != "" {
		return why
	}
	var names []string
	for _, t := range s.GatewayUsers(n) {
		names = append(names, s.slotName(model.Slot{Service: t.Service, Number: t.Slot}))
	}
	if len(names) > 0 {
		slices.Sort(names)
		return "the replacement of these tasks, which need another way out: " + shortList(slices.Compact(names))
	}
	if room := s.Room(n); room.IPv6 && room.Free == 0 {
		return "more IPv6 addresses: " + room.Cure(n.Spec.Name)
	}
	return ""
}

// Lagging returns the names of the nodes that have not applied the last step of a network's change. A node without a
// session counts until it is down, because its data path goes on.
func (s *State) Lagging(n model.Network) (names []string) {
	neverAbsent := func(model.Node, time.Duration) bool { return false }
	for _, node := range s.Silent(n.Meta.Updated, neverAbsent) {
		names = append(names, node.Name())
	}
	return names
}

// GatewayUsers returns the tasks that must be replaced before the gateway of a Closing network goes. Those on nodes that
// are down do not count.
func (s *State) GatewayUsers(n model.Network) (tasks []model.Task) {
	if !n.Closing {
		return nil
	}
	for e := range s.EndpointsByNetwork(n.ID) {
		t, _ := s.Task(e.Task)
		node, _ := s.Node(t.Node)
		if e.DefaultRoute && node.Status.State != model.NodeDown && s.NeedsAnotherRoute(t) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// NeedsAnotherRoute reports whether a task has its default route on an internal network, and a successor would have one
// elsewhere. Replies to its clients follow that route, so it cannot move in place. A job is never replaced for that.
func (s *State) NeedsAnotherRoute(t model.Task) bool {
	v, isOfService := s.Service(t.Service)
	route, hasRoute := s.routeEndpoint(t.ID)
	n, _ := s.Network(route.Network)
	if !isOfService || v.Spec.Mode.IsJob() || !hasRoute || n.HasGateway() {
		return false
	}
	hasGateway := func(a model.NetworkAttachment) bool {
		other, _ := s.Network(a.Network)
		return other.HasGateway()
	}
	return len(v.Ports) > 0 || slices.ContainsFunc(t.Networks, hasGateway)
}

// routeEndpoint returns the endpoint with a task's default route.
func (s *State) routeEndpoint(id model.TaskID) (model.Endpoint, bool) {
	for e := range s.EndpointsByTask(id) {
		if e.DefaultRoute {
			return e, true
		}
	}
	return model.Endpoint{}, false
}

// SpareGateway returns an address that can become the gateway of a subnet without one, or the zero Addr. It prefers the
// usual one, which a member of an internal network may hold.
func (s *State) SpareGateway(n model.Network, sub model.Subnet) netip.Addr {
	sub.Range = netip.Prefix{} // a gateway may lie outside
	for a := ipam.First(sub); a.IsValid(); a = ipam.Next(sub, a) {
		if !s.isChosen(n.ID, a) && !s.index[byHolder].has(join(n.ID, addrKey(a))) {
			return a
		}
	}
	return netip.Addr{}
}

// EncryptsAll reports whether the cluster's Encryption.All is set, and has taken effect on every network.
func (s *State) EncryptsAll() bool {
	for n := range s.Shared().Networks() {
		if !n.Encrypted && !n.Spec.LAN {
			return false
		}
	}
	return s.cluster.v.Spec.Encryption.All
}

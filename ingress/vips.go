package ingress

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// netService identifies a service on a network.
type netService struct {
	network model.NetworkID
	service model.ServiceID
}

// ComputeVIPs returns the virtual addresses for each sandbox of the node set.Self: those of all services in VIP mode
// on the sandbox's networks. Tasks on the same networks share one value, unless an address has an affinity.
func ComputeVIPs(set model.AssignmentSet, view gossip.View) map[model.TaskID]VIPs {
	return TaskVIPs(set, NetworkVIPs(set, view))
}

// NetworkVIPs returns the virtual addresses of each network that has any, ordered.
func NetworkVIPs(set model.AssignmentSet, view gossip.View) map[model.NetworkID]VIPs {
	members := map[netService][]model.PeerEndpoint{}
	for _, ep := range set.Endpoints {
		if ep.Service != "" && ep.Node != "" && !ep.State.Terminal() {
			k := netService{ep.Network, ep.Service}
			members[k] = append(members[k], ep)
		}
	}
	out := map[model.NetworkID]VIPs{}
	for id, s := range set.Services {
		if s.Spec.EndpointMode != model.EndpointVIP {
			continue
		}
		for _, v := range s.VIPs {
			if v.Addr.IsValid() {
				out[v.Network] = append(out[v.Network], vip(set, view, id, v, members[netService{v.Network, id}]))
			}
		}
	}
	for id := range out {
		out[id] = inOrder(out[id])
	}
	return out
}

// inOrder sorts by address and removes duplicates, because an address belongs to one service.
func inOrder(v VIPs) VIPs {
	slices.SortFunc(v, func(a, b VIP) int { return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Service, b.Service)) })
	return slices.CompactFunc(v, func(a, b VIP) bool { return a.Addr == b.Addr })
}

// TaskVIPs returns the virtual addresses for each task of the node set.Self, taken from its networks.
func TaskVIPs(set model.AssignmentSet, byNetwork map[model.NetworkID]VIPs) map[model.TaskID]VIPs {
	networks := map[model.TaskID][]model.NetworkID{}
	sticky, clients := map[model.NetworkID]bool{}, map[model.TaskID][]model.PeerEndpoint{}
	for _, ep := range set.Endpoints {
		if _, mine := set.Tasks[ep.Task]; mine && ep.Node == set.Self && len(byNetwork[ep.Network]) > 0 {
			networks[ep.Task] = append(networks[ep.Task], ep.Network)
			if _, known := sticky[ep.Network]; !known {
				sticky[ep.Network] = slices.ContainsFunc(byNetwork[ep.Network], func(v VIP) bool { return v.Affinity })
			}
			if sticky[ep.Network] {
				clients[ep.Task] = append(clients[ep.Task], ep)
			}
		}
	}
	out, joined := map[model.TaskID]VIPs{}, map[string]VIPs{}
	for task, nets := range networks {
		if len(nets) == 1 {
			out[task] = byNetwork[nets[0]]
			continue
		}
		slices.Sort(nets)
		key := fmt.Sprint(nets)
		if _, ok := joined[key]; !ok {
			joined[key] = join(nets, byNetwork)
		}
		out[task] = joined[key]
	}
	for task, eps := range clients {
		out[task] = withClient(out[task], eps, byNetwork)
	}
	return out
}

func join(nets []model.NetworkID, byNetwork map[model.NetworkID]VIPs) VIPs {
	var all VIPs
	for _, n := range nets {
		all = append(all, byNetwork[n]...)
	}
	return inOrder(all)
}

func vip(set model.AssignmentSet, view gossip.View, id model.ServiceID, v model.VIP, members []model.PeerEndpoint) VIP {
	usable := map[model.EndpointID]bool{}
	for _, ep := range gossip.Usable(set, view, members) {
		usable[ep.ID] = true
	}
	accepting, draining, gone := divide(members,
		func(ep model.PeerEndpoint) bool { return usable[ep.ID] },
		func(ep model.PeerEndpoint) bool { return lost(set, view, ep) })
	addrs := func(eps []model.PeerEndpoint) (out []netip.Addr) {
		for _, ep := range eps {
			if a := ep.Addr(v.Addr.Is6()); a.IsValid() {
				out = append(out, a)
			}
		}
		slices.SortFunc(out, netip.Addr.Compare)
		return out
	}
	out := VIP{Service: id, Addr: v.Addr, Backends: addrs(accepting), Draining: addrs(draining), Lost: addrs(gone)}
	out.Affinity, out.LeastConnections = choiceOf(set.Services[id].Spec)
	out.Ranks = ranksOf(set, set.Services[id], accepting, func(a netip.Addr) bool { return a.Is6() == v.Addr.Is6() })
	return out
}

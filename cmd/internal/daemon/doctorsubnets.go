package daemon

import (
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
)

// findSubnetClashes compares the cluster's networks with the current routes of this host, and with the routes that
// other hosts have reported to the managers. It returns the overlaps and the number of compared networks.
func findSubnetClashes(set model.AssignmentSet, running RunningFacts) ([]ipam.Clash, int, error) {
	networks := running.Networks
	if len(networks) == 0 { // a worker knows only the networks in its assignments
		networks = slices.Collect(maps.Values(set.Networks))
	}
	routes, err := agent.AllHostRoutes()
	if err != nil {
		return nil, 0, err
	}
	self := set.Nodes[set.Self]
	self.Description.Routes = routes
	nodes := slices.DeleteFunc(slices.Clone(running.Nodes), func(n model.Node) bool { return n.ID == set.Self })
	return ipam.Clashes(networks, slices.Values(append(nodes, self))), len(networks), nil
}

// addressUse counts the addresses that nodes, services and tasks hold on the cluster's networks that this node knows.
// others has the overlay networks besides the ingress network, by name.
func addressUse(set model.AssignmentSet) (ingress doctor.Use, others map[string]ipam.Room) {
	held := map[model.NetworkID][]netip.Addr{}
	hold := func(n model.NetworkID, addrs []netip.Prefix) {
		for _, p := range addrs {
			held[n] = append(held[n], p.Addr())
		}
	}
	ingressNetwork, _ := set.IngressNetwork()
	for _, n := range set.Nodes {
		hold(ingressNetwork.ID, n.Ingress)
	}
	for _, e := range set.Endpoints {
		hold(e.Network, e.Addrs)
	}
	for _, s := range set.Services {
		for _, v := range s.VIPs {
			held[v.Network] = append(held[v.Network], v.Addr)
		}
	}
	others = map[string]ipam.Room{}
	for _, n := range set.Networks {
		if room := ipam.RoomAmong(n, held[n.ID]); n.Spec.Ingress {
			ingress = doctor.Use{Used: int(room.Used), Limit: int(min(room.Used+room.Free, math.MaxInt32))}
		} else if n.Spec.Driver == model.DriverOverlay {
			others[n.Spec.Name] = room
		}
	}
	return ingress, others
}

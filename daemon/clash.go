package daemon

import (
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ipam"
)

// clashes compares the cluster's networks with the current routes of this host, and with the routes that other hosts
// have reported to the managers. It returns the overlaps and the number of compared networks.
func clashes(set swarmnet.AssignmentSet, running RunningFacts) ([]ipam.Clash, int, error) {
	networks := running.Networks
	if len(networks) == 0 {
		networks = slices.Collect(maps.Values(set.Networks))
	}
	routes, err := agent.AllHostRoutes()
	if err != nil {
		return nil, 0, err
	}
	self := set.Nodes[set.Self]
	self.Description.Routes = routes
	nodes := slices.DeleteFunc(slices.Clone(running.Nodes), func(n swarmnet.Node) bool { return n.ID == set.Self })
	return ipam.Clashes(networks, slices.Values(append(nodes, self))), len(networks), nil
}

// ingressUse counts the IPv4 addresses that nodes and tasks hold on the ingress network.
func ingressUse(set swarmnet.AssignmentSet) doctor.Use {
	ingress, ok := set.IngressNetwork()
	if !ok {
		return doctor.Use{}
	}
	var held []netip.Addr
	hold := func(addrs []netip.Prefix) {
		for _, p := range addrs {
			held = append(held, p.Addr())
		}
	}
	for _, n := range set.Nodes {
		hold(n.Ingress)
	}
	for _, e := range set.Endpoints { // those of other networks lie in other subnets
		hold(e.Addrs)
	}
	used, free := ipam.Usage(ingress.Subnets[0], held)
	return doctor.Use{Used: int(used), Limit: int(min(used+free, math.MaxInt32))}
}

package trace

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
)

// groupNetwork returns the network that gets a multicast or broadcast, if the sender names no interface.
func (t *tracer) groupNetwork(a netip.Addr) (n model.Network, ok bool) {
	everywhere := a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255})
	best := -1
	for _, id := range t.networks {
		network, rank := t.set.Networks[id], 0
		if sub, in := network.SubnetOf(a); in && ipam.Reserved(sub, a) == "broadcast" {
			return network, true
		}
		if network.Spec.Multicast {
			rank = 2
		}
		routes := func(ep model.PeerEndpoint) bool { return ep.Network == id && ep.DefaultRoute }
		if slices.ContainsFunc(t.endpointsOf(t.stack), routes) {
			rank++
		}
		if everywhere && rank > best {
			n, best = network, rank
		}
	}
	return n, best >= 0
}

// group tells which nodes a multicast or broadcast reaches. It sends nothing, because no receiver would answer.
func (t *tracer) group(a netip.Addr, n model.Network) bool {
	found := fmt.Sprintf("%s goes to the members of network %s", a, n.Spec.Name)
	switch {
	case n.Spec.Driver != model.DriverOverlay:
		return t.ok("multicast", found)
	case !n.Spec.Multicast:
		return t.fail("multicast", found, "it stays on this node: the network was created without --multicast")
	}
	var nodes []string
	for _, ep := range t.set.Endpoints {
		if node, known := t.set.Nodes[ep.Node]; known && ep.Network == n.ID {
			nodes = append(nodes, node.Name())
		}
	}
	slices.Sort(nodes)
	return t.ok("multicast", found+" on "+strings.Join(slices.Compact(nodes), ", "))
}

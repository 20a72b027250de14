// Package egress predicts what the fabric's rules for egress policies decide. Its package kernel has these rules.
package egress

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// Gateways are the addresses of a node's bridges. The zero value has none.
type Gateways struct {
	// isLocal tells for each address whether its network is node-local.
	isLocal   map[netip.Addr]bool
	published map[publishedPort]bool
}

type publishedPort struct {
	protocol string
	number   uint16
	v6       bool
}

// GatewaysOf returns the gateways of the node set.Self.
func GatewaysOf(set model.AssignmentSet) Gateways {
	g := Gateways{isLocal: map[netip.Addr]bool{}, published: map[publishedPort]bool{}}
	for _, n := range overlay.Compute(set, 0, 0).Networks {
		for _, p := range n.Addrs {
			g.isLocal[p.Addr()] = n.VNI.Local()
		}
	}
	for _, p := range ingress.ComputeMesh(set, gossip.View{}).Ports {
		for _, b := range p.Backends {
			if !p.HostIP.IsValid() {
				g.published[publishedPort{p.Protocol.String(), p.Published, b.Addr.Is6()}] = true
			}
		}
	}
	return g
}

// Has reports whether an address is a gateway.
func (g Gateways) Has(a netip.Addr) bool {
	_, has := g.isLocal[a]
	return has
}

// Allows is policy.Egress.Allows for a sandbox of this node. protocol is a name such as tcp.
func (g Gateways) Allows(list policy.Egress, protocol string, a netip.Addr, port uint16) bool {
	// A node-local gateway has the published ports like an address of the host, and any range admits them.
	isPublishedPort := g.isLocal[a] && g.published[publishedPort{protocol, port, a.Is6()}]
	if g.Has(a) && !isPublishedPort {
		list = slices.DeleteFunc(slices.Clone(list), func(d model.Destination) bool { return !policy.AdmitsGateways(d) })
	}
	return list.Allows(a, port)
}

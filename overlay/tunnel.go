package overlay

import (
	"bytes"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/outbound"
)

// Tunnel is the WireGuard device that carries the VXLAN packets of encrypted networks. Every node that can encrypt has
// it while the cluster has such a network.
type Tunnel struct {
	Addr  netip.Addr // this node's VTEP inside the tunnel
	Key   [32]byte   // the public key that the other nodes expect of this one
	Port  uint16
	MTU   int
	Peers []TunnelPeer // ordered by address
	// OutboundOnly is set on such a node, and Relay on a manager if there are several.
	OutboundOnly, Relay bool
}

// Source returns the source address of the node's packets inside the tunnel.
func (t Tunnel) Source() netip.Addr {
	if t.OutboundOnly {
		return outbound.Pinned(t.Addr)
	}
	return t.Addr
}

// TunnelPeer is another node in the tunnel.
type TunnelPeer struct {
	Addr     netip.Addr
	Key      [32]byte
	Endpoint netip.AddrPort
	// OutboundOnly means that Endpoint is only valid on the peer's LAN.
	OutboundOnly bool
}

const (
	// TwinVNI identifies the encrypted twin of the ingress network. It carries the routing mesh to services with an
	// encrypted network. No other network can have this number.
	TwinVNI model.VNI = 0
	// TwinMark is set beside EntryMark if a connection's replies must take the twin.
	TwinMark = 0x40000
)

// TunnelPrefix returns the address of the node with an index, inside the tunnel and on the twin. Its IPv4 range is
// reserved (RFC 1112 section 4), so no client has such an address.
func TunnelPrefix(index uint16, v6 bool) netip.Prefix {
	hi, lo := byte(index>>8), byte(index)
	if v6 {
		return netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfd, 0, 0x53, 0x77, 0x6d, 1, 14: hi, lo}), 64)
	}
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{240, 76, hi, lo}), 15)
}

// TunnelAddr returns the VTEP of a node inside the tunnel.
func TunnelAddr(index uint16) netip.Addr { return TunnelPrefix(index, false).Addr() }

// IsTunnelAddr reports whether a VTEP is inside the tunnel.
func IsTunnelAddr(a netip.Addr) bool { return TunnelPrefix(0, false).Contains(a.Unmap()) }

// GossipAddr returns the address by which other nodes know a node's gossip.
func GossipAddr(n model.Node) netip.AddrPort {
	if n.Description.OutboundOnly {
		return netip.AddrPortFrom(TunnelAddr(n.Index), n.Description.GossipAddr.Port())
	}
	return n.Description.GossipAddr
}

// HasTunnel reports whether the node set.Self has a tunnel.
func HasTunnel(set model.AssignmentSet) bool {
	self := set.Nodes[set.Self].Description
	return set.Cluster.Encryption.Port != 0 && self.CanEncrypt() && self.VTEP.IsValid()
}

// VTEPOn returns the destination of a network's VXLAN packets for a node.
func VTEPOn(n model.Network, node model.Node) netip.Addr { return vtepOf(node, n.Encrypted) }

func vtepOf(node model.Node, encrypted bool) netip.Addr {
	if encrypted {
		return TunnelAddr(node.Index)
	}
	return node.Description.VTEP
}

// TunnelNodes returns the other nodes in the tunnel of set.Self, in no particular order.
func TunnelNodes(set model.AssignmentSet) (out []model.Node) {
	self := set.Nodes[set.Self]
	for id, n := range set.Nodes {
		if id != set.Self && n.Description.CanEncrypt() && reachable(self, n) {
			out = append(out, n)
		}
	}
	return out
}

// computeTunnel returns the node's tunnel, or nil. Its MTU follows the underlay device and not the path, so that probes
// through the tunnel notice if a path becomes wider.
func computeTunnel(set model.AssignmentSet, underlayMTU int) *Tunnel {
	if !HasTunnel(set) {
		return nil
	}
	self := set.Nodes[set.Self]
	t := &Tunnel{
		Addr: TunnelAddr(self.Index), Key: [32]byte(self.Description.WireGuardPubKey), Port: set.Cluster.Encryption.Port,
		MTU: model.TunnelMTU(self.Description.VTEP, underlayMTU), OutboundOnly: self.Description.OutboundOnly,
	}
	hidden := 0
	for _, n := range TunnelNodes(set) {
		d := n.Description
		at := netip.AddrPortFrom(d.VTEP.Unmap(), t.Port)
		t.Peers = append(t.Peers, TunnelPeer{TunnelAddr(n.Index), [32]byte(d.WireGuardPubKey), at, d.OutboundOnly})
		if d.OutboundOnly {
			hidden++
		}
	}
	slices.SortFunc(t.Peers, func(a, b TunnelPeer) int { return a.Addr.Compare(b.Addr) })
	t.Relay = hidden > 1 && self.Role == model.RoleManager
	return t
}

// computeTwin returns the twin of the ingress network. Nodes have the same MACs and families on both.
func computeTwin(set model.AssignmentSet, ingress model.Network, mtu int) Network {
	addrs := func(n model.Node) (out []netip.Prefix) {
		for _, p := range n.Ingress {
			out = append(out, TunnelPrefix(n.Index, p.Addr().Is6()))
		}
		return out
	}
	self := set.Nodes[set.Self]
	out := Network{
		VNI: TwinVNI, MTU: lowered(ingress, mtu), Ingress: true, Encrypted: true,
		MAC: self.IngressMAC(), Addrs: addrs(self),
	}
	for id, n := range set.Nodes {
		if id != set.Self && len(n.Ingress) > 0 && reachable(self, n) {
			r := Remote{MAC: n.IngressMAC(), Addrs: hosts(addrs(n)), VTEP: TunnelAddr(n.Index), Node: true}
			out.Remotes = append(out.Remotes, r)
		}
	}
	slices.SortFunc(out.Remotes, func(a, b Remote) int { return bytes.Compare(a.MAC[:], b.MAC[:]) })
	return out
}

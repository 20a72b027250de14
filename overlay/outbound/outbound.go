// Package outbound chooses the paths of a node that accepts no connections: see docs/operate/outbound-only.md. Nodes
// are named by their addresses inside the tunnel.
package outbound

import (
	"net/netip"
	"time"
)

// Routed returns the usual tunnel address of a node, given either of its two. Packets to it take the chosen path.
func Routed(a netip.Addr) netip.Addr { return withOctet(a, 76) }

// Pinned returns the second one. Packets to and from it never pass a relay. So a direct path can be probed while it is
// not in use, and one end can use it before the other does.
func Pinned(a netip.Addr) netip.Addr { return withOctet(a, 77) }

func withOctet(a netip.Addr, second byte) netip.Addr {
	b := a.As4()
	return netip.AddrFrom4([4]byte{240, second, b[2], b[3]})
}

// Routes is the part of a WireGuard device that determines the paths, or a change of it.
type Routes struct {
	// Endpoints has all peers. An endpoint may be zero. In a change, it has those that get a new session.
	Endpoints map[netip.Addr]netip.AddrPort
	// Via has the peer that gets the packets for a node.
	Via map[netip.Addr]netip.Addr
	// Port is the UDP port. In a change, 0 keeps it.
	Port uint16
}

// NewRoutes returns empty routes.
func NewRoutes() Routes {
	return Routes{Endpoints: map[netip.Addr]netip.AddrPort{}, Via: map[netip.Addr]netip.Addr{}}
}

// Node is a node of the cluster.
type Node struct {
	Addr                netip.Addr
	Endpoint            netip.AddrPort // as advertised
	OutboundOnly, Relay bool
	Ready               bool          // for the managers
	Since               time.Time     // of its session
	RoundTrip           time.Duration // to its manager
}

// Sighting names the endpoint from which a relay hears a node.
type Sighting struct{ Relay, Node netip.Addr }

// Input is what a step knows.
type Input struct {
	Now       time.Time
	Self      Node
	Peers     []Node // ordered
	Have      Routes
	Sightings map[Sighting]netip.AddrPort
	Connected bool // the node has a session
	Idle      bool // its tasks and published ports have had no traffic for a while
}

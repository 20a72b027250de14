// Package tally has the counters of connections, which package tally/kernel keeps in nftables sets. It is pure.
package tally

import (
	"net/netip"
	"time"
)

// Window is the time for which connections are remembered.
const Window = time.Hour

// Place is the point at which the kernel has counted.
type Place uint8

const (
	Inbound   Place = iota // a sandbox has accepted the client Peer
	Outbound               // a sandbox has connected to Peer, which is not on its networks
	Policy                 // a sandbox has refused the client Peer
	EmptyVIP               // a sandbox has connected to the virtual address Peer, which had no backend
	EmptyPort              // the host has refused the client Peer at a published port on its address Local
	Lost                   // all sets were full
	Blocked                // like Outbound, but the egress policy has refused it; see ApplyEgress
	SentSYN                // a sandbox has begun a TCP connection to Peer
	GotAccept              // Peer has accepted one
	GotReset               // Peer has refused one
	Resolver               // a sandbox has failed to resolve Name; see Lookups
)

func (p Place) IsHandshake() bool { return p == SentSYN || p == GotAccept || p == GotReset }

// Counter is a counter of the kernel.
type Counter struct {
	// ID identifies it in its namespace. Those of the Resolver have none, and begin anew at each reading.
	ID    string
	Place Place
	// Peer and Local are zero if the set of addresses was full.
	Peer, Local netip.Addr
	Protocol    string
	Port        uint16
	Count       uint64
	Last        time.Time
	Name        string
	// Unlisted is set for a handshake if the sandbox has an egress policy without Peer.
	Unlisted bool
}

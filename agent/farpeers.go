package agent

import (
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// maxGossipRoundTrip is the round trip from which the probes of memberlist fail.
const maxGossipRoundTrip = 400 * time.Millisecond

// areFarApart reports whether a slow or metered connection lies between two nodes. That of an outbound-only node counts
// as metered. The result is the same on both nodes.
//
// Such nodes leave each other out of memberlist, which probes often and has the timeouts of a LAN. They only ping each
// other now and then.
func areFarApart(a, b model.NodeDescription) bool {
	if a.OutboundOnly && b.OutboundOnly {
		return !areAtSameSite(a, b)
	}
	// RoundTrip is that of a node's session with a manager, so it shows a slow connection of that node.
	return a.OutboundOnly || b.OutboundOnly || max(a.RoundTrip, b.RoundTrip) >= maxGossipRoundTrip
}

// areAtSameSite reports whether two nodes are behind one router, or share a network without translation.
func areAtSameSite(a, b model.NodeDescription) bool {
	if a.SeenFrom.IsValid() || b.SeenFrom.IsValid() { // the address of a node's router, as the managers see it
		return a.SeenFrom == b.SeenFrom
	}
	bits := 24 // assume the usual size of a subnet
	if a.VTEP.Is6() {
		bits = 64
	}
	return netip.PrefixFrom(a.VTEP, bits).Contains(b.VTEP)
}

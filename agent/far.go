package agent

import (
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet"
)

// slowForGossip is the round trip from which the probes of memberlist fail.
const slowForGossip = 400 * time.Millisecond

// farApart reports whether a slow or metered line lies between two nodes. Its result is the same on both.
func farApart(a, b swarmnet.NodeDescription) bool {
	switch {
	case min(a.FeatureLevel, b.FeatureLevel) < swarmnet.LineLevel: // an older node needs the other as a member
		return false
	case a.OutboundOnly && b.OutboundOnly:
		return !sameHome(a, b)
	}
	return a.OutboundOnly || b.OutboundOnly || max(a.RoundTrip, b.RoundTrip) >= slowForGossip
}

// sameHome reports whether two nodes are behind one router, or share a network without translation.
func sameHome(a, b swarmnet.NodeDescription) bool {
	if a.SeenFrom.IsValid() || b.SeenFrom.IsValid() {
		return a.SeenFrom == b.SeenFrom
	}
	bits := 24
	if a.VTEP.Is6() {
		bits = 64
	}
	return netip.PrefixFrom(a.VTEP, bits).Contains(b.VTEP)
}

package flows

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/policy"
)

// ApplyEgress marks the counters of connections that an egress policy has refused. The sandbox counts its connections
// before the fabric decides on them, so counters in the fabric would count them twice.
func ApplyEgress(counters []Counter, allowTo []string) {
	if len(allowTo) == 0 {
		return
	}
	list := policy.EgressOf(allowTo)
	for i, c := range counters {
		hasPort := func(d swarmnet.Destination) bool { return d.Port == 0 || d.Port == c.Port }
		switch {
		case c.Place.isHandshake():
			counters[i].Unlisted = !list.Allows(c.Peer, c.Port)
		case c.Place != Outbound, c.Peer.IsValid() && list.Allows(c.Peer, c.Port):
		case !c.Peer.IsValid() && slices.ContainsFunc(list, hasPort): // the verdict depends on the unknown address
			counters[i].Place = Lost
		default:
			counters[i].Place = Blocked
		}
	}
}

// outbound turns k into the flow of a connection that leaves the sandbox's networks.
func outbound(k Key, c Counter) Key {
	k.From, k.To = k.To, k.From
	if c.Place == Blocked {
		k.Verdict = Refused
	}
	if policy.Routed(c.Peer) && c.Port != 0 {
		k.Source = swarmnet.DestinationAt(c.Peer, c.Port).String()
	}
	return k
}

package flows

import (
	"slices"

	"github.com/swarmnet/swarmnet/doctor/egress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
	"github.com/swarmnet/swarmnet/overlay/tally"
)

// ApplyEgress marks the counters of connections that an egress policy has refused. The sandbox counts its connections
// before the fabric decides on them, so counters in the fabric would count them twice.
func ApplyEgress(counters []tally.Counter, allowTo []string, names *Names) {
	if len(allowTo) == 0 {
		return
	}
	list, gateways := policy.EgressOf(allowTo), names.currentGateways()
	for i, c := range counters {
		hasPort := func(d model.Destination) bool { return d.Port == 0 || d.Port == c.Port }
		switch {
		case c.Place.IsHandshake():
			counters[i].Unlisted = !gateways.Allows(list, c.Protocol, c.Peer, c.Port)
		case c.Place != tally.Outbound, c.Peer.IsValid() && gateways.Allows(list, c.Protocol, c.Peer, c.Port):
		case !c.Peer.IsValid() && slices.ContainsFunc(list, hasPort): // the verdict depends on the unknown address
			counters[i].Place = tally.Lost
		default:
			counters[i].Place = tally.Blocked
		}
	}
}

// currentGateways returns the gateways of the last assignments.
func (n *Names) currentGateways() egress.Gateways {
	if n.last == nil {
		return egress.Gateways{}
	}
	if n.gateways == nil {
		n.gateways = new(egress.GatewaysOf(n.last.Set))
	}
	return *n.gateways
}

// outbound turns k into the flow of a connection that leaves the sandbox's networks.
func outbound(k Key, c tally.Counter) Key {
	k.From, k.To = k.To, k.From
	if c.Place == tally.Blocked {
		k.Verdict = Refused
	}
	if policy.Routed(c.Peer) && c.Port != 0 {
		k.Source = model.DestinationAt(c.Peer, c.Port).String()
	}
	return k
}

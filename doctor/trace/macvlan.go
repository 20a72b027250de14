package trace

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

const parentApart = "a host and its own macvlan containers cannot reach each other"

func (t *tracer) onMacvlan(n model.NetworkID) bool {
	return t.set.Networks[n].Spec.Driver == model.DriverMacvlan
}

// hintFor returns a likely reason for a lack of answers on a network, or "".
func (t *tracer) hintFor(n model.NetworkID) string {
	if !t.onMacvlan(n) {
		return ""
	}
	return "if the target is up, note that Wi-Fi, clouds and hypervisors' MAC filters drop macvlan frames"
}

// ofParent reports whether an address is that of the parent of one of the sandbox's macvlan interfaces.
func (t *tracer) ofParent(a netip.Addr) bool {
	return slices.ContainsFunc(t.networks, func(n model.NetworkID) bool {
		parent, _ := t.set.Networks[n].Spec.LinkOn(t.set.Nodes[t.set.Self].Description)
		return t.onMacvlan(n) && slices.ContainsFunc(parent.Addrs, func(p netip.Prefix) bool { return p.Addr() == a })
	})
}

// neighbour traces the path over a macvlan interface to an address that no member has.
func (t *tracer) neighbour(a netip.Addr, n model.NetworkID) bool {
	way := fmt.Sprintf("%s is reached over the LAN of macvlan network %s", a, t.network(n))
	return t.ok("route", way) && t.connect(a, t.port, t.hintFor(n))
}

// throughHost traces the path to the LAN of a macvlan network, from a sandbox that is not on it.
func (t *tracer) throughHost(a netip.Addr, n model.NetworkID) bool {
	if ep, ok := t.endpointAt(n, a); ok && ep.Node == t.set.Self {
		t.unreachableWhy = fmt.Sprintf("%s runs on this node, and %s: share a network with it",
			short(ep.TaskName), parentApart)
	}
	return t.outside(a)
}

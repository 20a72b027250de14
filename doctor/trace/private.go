package trace

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
)

// hasPrivateAddr reports whether this node has opened a private port at an address that the trace's source means by it.
func (t *tracer) hasPrivateAddr(a netip.Addr) bool {
	if isOwnLoopback := a.IsLoopback() && !t.client.IsValid() && !t.in.Host[t.stack]; isOwnLoopback {
		return false
	}
	return slices.ContainsFunc(t.in.Private, func(r ingress.PrivateRange) bool {
		return slices.ContainsFunc(r.At, func(at ingress.HostAddr) bool { return at.Addr == a })
	})
}

// opensAt reports whether a port is open at an address that a node has.
func opensAt(p ingress.Port, a netip.Addr) bool {
	return !p.HostIP.IsValid() && p.Family.Has(a.Unmap().Is6()) || p.HostIP == a || p.Private.Contains(a)
}

// privateEntry returns the address at which the source reaches a private port of a node. at is the address that the
// user has asked for; if it is zero, the node is this one.
func (t *tracer) privateEntry(p ingress.Port, node model.NodeID, at netip.Addr) (to netip.Addr, ok bool) {
	found := "it is private, for the nodes' addresses in " + p.Private.String()
	if t.client.IsValid() && !p.AdmitsSource(t.client) && !t.isOwnAddr(t.client) {
		return at, t.fail("private", found, "it admits only clients in that range, and those with private addresses")
	}
	if node != t.set.Self {
		return at, t.ok("private", found)
	}
	var open []ingress.HostAddr
	for _, r := range t.in.Private {
		if r.Range == p.Private {
			open = r.At
		}
	}
	i := slices.IndexFunc(open, func(a ingress.HostAddr) bool { return !at.IsValid() || a.Addr == at })
	if i < 0 {
		return at, t.fail("private", found, "this node has no address in that range")
	}
	entry := open[i]
	arrival := "" // the interface on which the packets of a client outside arrive
	if t.client.IsValid() && t.in.Machine != nil {
		arrival = t.in.Machine.LinkTo(t.client, entry.Addr)
	}
	switch {
	case t.isOwnAddr(t.client):
	case entry.Addr.IsLoopback() && !t.in.Host[t.stack]:
		return at, t.fail("private", found, "only programs of the host itself reach a loopback address")
	case arrival != "" && entry.Interface != "" && arrival != entry.Interface:
		return at, t.fail("private", found, fmt.Sprintf("%s admits only packets that arrive on %s, and the client is behind %s",
			entry.Addr, entry.Interface, arrival))
	case t.client.IsValid() && entry.Interface != "":
		found = fmt.Sprintf("%s: a client can connect to %s, if its packets arrive on %s", found, entry.Addr,
			entry.Interface)
	}
	return entry.Addr, t.ok("private", found)
}

package trace

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// No connection can be tested for a client outside. So these steps read all that decides on its first packet.

// Host reads the state of this node's host.
type Host interface {
	// LinkTo returns the interface by which the host reaches an address: "lo" for its own, and "" without a route. from
	// may be zero.
	LinkTo(to, from netip.Addr) string
	// Published returns the ports that the host forwards.
	Published() []firewall.Published
	// Firewalls returns the chains that a client's packets meet on their way to a published port.
	Firewalls(ctx context.Context, client netip.Addr) (firewall.Host, error)
}

// fromOutside takes an address as the beginning of the path, unless a sandbox has such a name. Only published ports can
// be traced for such a client.
func (t *tracer) fromOutside() bool {
	client, err := netip.ParseAddr(t.in.From)
	if _, n := t.find(t.in.From); err != nil || n > 0 {
		return false
	}
	t.client = client.Unmap().WithZone("")
	return true
}

// isOwnAddr reports whether the host has an address. The zero address is none of its own.
func (t *tracer) isOwnAddr(a netip.Addr) bool {
	return a.IsValid() && t.in.Machine != nil && t.in.Machine.LinkTo(a, netip.Addr{}) == "lo"
}

// outsideClient traces the client through a port at a node's address, which may be zero.
func (t *tracer) outsideClient(p ingress.Port, node model.NodeID, at netip.Addr) bool {
	if vtep := t.set.Nodes[node].Description.VTEP.Unmap(); !at.IsValid() && vtep.Is6() == t.client.Is6() {
		at = vtep
	}
	i := slices.IndexFunc(p.Backends, func(b ingress.Backend) bool { return b.Addr.Is6() == t.client.Is6() })
	if i < 0 {
		return t.fail("port", "client "+t.client.String(), fmt.Sprintf("no task behind the port has an %s address: "+
			"its network needs that family, and in ingress mode so does the network ingress", familyOf(t.client)))
	}
	return t.hostFirewall(p, node, at) && t.clientPolicy(p, p.Backends[i].Addr) && t.portChoice(p, node, at)
}

func familyOf(a netip.Addr) string {
	if a.Is6() {
		return "IPv6"
	}
	return "IPv4"
}

// hostFirewall checks that the host forwards the client's packets to the fabric.
func (t *tracer) hostFirewall(p ingress.Port, node model.NodeID, at netip.Addr) bool {
	const runThere = "it may refuse this client: run the trace on that node"
	floating, floats := t.set.Cluster.FloatingAt(at)
	switch {
	case t.in.Machine == nil:
		return true
	case node != t.set.Self:
		return t.note("firewall", "the firewall of node "+t.node(node)+" was not read", runThere)
	case floats && !t.isOwnAddr(at) && floating.Grant.Node != t.set.Self:
		return t.note("firewall", "the firewall of the node with "+floating.Spec.Name+" was not read", runThere)
	}
	forwarded := t.in.Machine.Published()
	i := slices.IndexFunc(forwarded, func(q firewall.Published) bool {
		return q.Protocol == p.Protocol.String() && q.Number == p.Published && q.To.Addr().Is6() == t.client.Is6() &&
			(!q.HostIP.IsValid() || q.HostIP == at)
	})
	what := fmt.Sprintf("%s to port %d/%s", t.client, p.Published, p.Protocol)
	if i < 0 {
		return t.fail("host", what, "this node has not opened the port: see `swarmnet doctor`")
	}
	if t.isOwnAddr(t.client) { // the host's own connections do not come in
		return true
	}
	rules, err := t.in.Machine.Firewalls(t.ctx, t.client)
	if err != nil {
		return t.note("firewall", "the host's firewall was not read", err.Error())
	}
	if len(rules.Arriving)+len(rules.Incoming)+len(rules.Forwarding) == 0 {
		return true
	}
	rules.Outside = t.in.Machine.LinkTo(t.client, at)
	if rules.Outside != "" {
		what += " on " + rules.Outside
	}
	const conditions = ", whose conditions only a real connection can test"
	switch d := rules.Decide(forwarded[i], t.client, at); {
	case d.DroppedBy != "" && d.DependsOn != "":
		return t.note("firewall", what, "refused by "+d.DroppedBy+", unless it is admitted by "+d.DependsOn+conditions)
	case d.DependsOn != "":
		return t.note("firewall", what, "it may be refused by "+d.DependsOn+conditions)
	case d.Cure != "":
		return t.fail("firewall", what, "refused by "+d.DroppedBy+": to admit all clients, run "+d.Cure)
	case d.DroppedBy != "":
		return t.fail("firewall", what, "refused by "+d.DroppedBy)
	}
	return t.ok("firewall", "the host's firewall admits "+what)
}

// clientPolicy checks that the service of the task at an address accepts the client.
func (t *tracer) clientPolicy(p ingress.Port, backend netip.Addr) bool {
	spec := t.set.Services[cmp.Or(p.Service, t.set.Tasks[p.Task].Member)].Spec
	if !spec.HasPolicy() {
		return true
	}
	allows, subnets := policy.Of(spec), t.subnetsOfTaskAt(backend)
	if !slices.ContainsFunc(subnets, func(sub netip.Prefix) bool { return sub.Contains(t.client) }) {
		if !allows.Contains(t.client) {
			return t.refusedBy(spec, t.client)
		}
	} else if i := slices.IndexFunc(subnets, func(sub netip.Prefix) bool { return !allows.Covers(sub) }); i >= 0 {
		return t.refusedBy(spec, subnets[i]) // the task sees a fabric's address, which stands for all its subnets
	}
	return t.ok("policy", fmt.Sprintf("%s allows the address %s", spec.Name, t.client))
}

// subnetsOfTaskAt returns the subnets of all networks of the task with an address, in the family of that address.
func (t *tracer) subnetsOfTaskAt(a netip.Addr) (out []netip.Prefix) {
	var task model.TaskID
	for _, ep := range t.set.Endpoints {
		if ep.Addr(a.Is6()) == a {
			task = ep.Task
		}
	}
	for _, ep := range t.set.Endpoints {
		for _, sub := range t.set.Networks[ep.Network].Subnets {
			if ep.Task == task && sub.Prefix.Addr().Is6() == a.Is6() {
				out = append(out, sub.Prefix)
			}
		}
	}
	slices.SortFunc(out, netip.Prefix.Compare)
	return out
}

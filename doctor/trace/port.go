package trace

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// ofNode reports whether an address belongs to a node itself, or floats among them.
func (t *tracer) ofNode(a netip.Addr) bool {
	_, floats := t.set.Cluster.FloatingAt(a)
	return floats || t.nodeAt(a) != "" || t.hasPrivateAddr(a) || t.client.IsValid() && t.isOwnAddr(a)
}

func (t *tracer) nodeAt(a netip.Addr) model.NodeID {
	for _, id := range sorted(t.set.Nodes) {
		d := t.set.Nodes[id].Description
		here := !d.OutboundOnly || id == t.set.Self || t.in.Paths[id].Kind == model.PathLAN
		if here && d.VTEP.IsValid() && d.VTEP.Unmap() == a {
			return id
		}
	}
	return ""
}

// routed reports where the provider sends a floating IP. The trace goes on, because a former holder may still serve it.
func (t *tracer) routed(a model.FloatingAddress) bool {
	what := "the floating IP " + a.Spec.Name
	switch {
	case a.Grant.Node == "":
		return t.note("route", "no node has claimed "+what, "see `swarmnet address ls`")
	case !a.Grant.Done:
		return t.note("route", what+" waits for the hook of node "+t.node(a.Grant.Node), "see `swarmnet address ls`")
	}
	return t.ok("route", what+" is routed to node "+t.node(a.Grant.Node))
}

// published traces the path to a published port at a node's address. The zero address means this node.
func (t *tracer) published(at netip.Addr) {
	node := t.set.Self
	floating, floats := t.set.Cluster.FloatingAt(at)
	if at.IsValid() && !floats {
		node = cmp.Or(t.nodeAt(at), node) // else it is the address of a private port
	}
	owner, is := "node "+t.node(node), "node "+t.node(node)+" itself"
	if floats {
		owner, is = "address "+floating.Spec.Name, "the floating IP "+floating.Spec.Name
	}
	if floating.Spec.Routed && !t.routed(floating) {
		return
	}
	if t.port == 0 {
		if t.ok("address", fmt.Sprintf("%s is %s", at, is)) {
			t.connect(at, 0, "the target is down, or a firewall or route drops the packets: "+
				"run `swarmnet doctor` to check this host")
		}
		return
	}
	mesh := ingress.ComputeMesh(t.set, t.in.View)
	t.chooseProtocol(mesh)
	proto := t.protocol
	match := func(p ingress.Port) bool {
		return p.Published == t.port && p.Protocol == proto && (!at.IsValid() || opensAt(p, at)) &&
			(!t.client.IsValid() || opensFor(p, t.client)) && (node == t.set.Self || p.Mode == model.PublishIngress)
	}
	what := fmt.Sprintf("port %d/%s of %s", t.port, proto, owner)
	i := slices.IndexFunc(mesh.Ports, match)
	if i < 0 {
		t.fail("port", what, t.unpublished(mesh, node, at))
		return
	}
	p := mesh.Ports[i]
	found := fmt.Sprintf("%s is published by %s, %s mode", what, t.publisher(p), p.Mode)
	if len(p.Backends) == 0 {
		t.fail("port", found, "no task behind it is ready for connections")
		return
	}
	if !t.ok("port", found+": "+t.portBackends(mesh, p)) || !t.fastPath(p) {
		return
	}
	to := cmp.Or(at, p.HostIP)
	if p.IsPrivate() {
		var reached bool
		if to, reached = t.privateEntry(p, node, at); !reached {
			return
		}
	}
	if t.client.IsValid() {
		t.outsideClient(p, node, to)
		return
	}
	if !to.IsValid() {
		to = t.set.Nodes[t.set.Self].Description.VTEP
	}
	switch isOtherFamily := to.IsValid() && !p.Family.Has(to.Unmap().Is6()); {
	case isOtherFamily && p.Family == ingress.OnlyIPv6:
		to = netip.MustParseAddr(overlay.HostAddr6)
	case isOtherFamily:
		to = netip.MustParseAddr(overlay.HostAddr)
	}
	if !t.portChoice(p, node, to.Unmap()) {
		return
	}
	if !to.IsValid() {
		to = p.Backends[0].Addr // if the node has no VTEP, connect to the task
		t.port = p.Backends[0].Port
	}
	if n := t.set.Nodes[node]; node != t.set.Self && !t.toNode(model.PeerEndpoint{Endpoint: model.Endpoint{Node: n.ID}}) {
		return
	}
	if !at.IsValid() && !t.egress(to.Unmap()) {
		return
	}
	if !t.portPolicy(cmp.Or(p.Service, t.set.Tasks[p.Task].Member), node, netip.AddrPortFrom(to.Unmap(), t.port)) {
		return
	}
	t.connect(to.Unmap(), t.port, "the mesh or the host's firewall drops packets: see `swarmnet doctor`")
}

// chooseProtocol takes the protocol of the published port for a client outside, unless the user has named one, or the
// port is also published for TCP.
func (t *tracer) chooseProtocol(mesh ingress.Mesh) {
	if t.namesProtocol || !t.client.IsValid() {
		return
	}
	for _, p := range mesh.Ports {
		if p.Published == t.port {
			t.protocol = p.Protocol
		}
		if p.Published == t.port && p.Protocol == model.TCP {
			return
		}
	}
}

// opensFor reports whether a port is open in the IP family of an address.
func opensFor(p ingress.Port, a netip.Addr) bool {
	return p.Family.Has(a.Is6()) && (!p.HostIP.IsValid() || p.HostIP.Is6() == a.Is6())
}

// fastPath reports the connections that skip the rules of this node's fabric, if there are any.
func (t *tracer) fastPath(p ingress.Port) bool {
	if t.in.Offloaded == nil || p.Protocol != model.TCP {
		return true
	}
	n, err := t.in.Offloaded(p)
	if err != nil {
		return t.note("fast", "the fast path is on", err.Error())
	}
	return n == 0 || t.ok("fast", fmt.Sprintf("connections to these tasks on this node's fast path: %d", n))
}

func (t *tracer) publisher(p ingress.Port) string {
	if p.Service != "" {
		return "service " + t.set.Services[p.Service].Spec.Name
	}
	return "container " + t.set.Tasks[p.Task].Name()
}

func (t *tracer) portBackends(mesh ingress.Mesh, p ingress.Port) string {
	var out []string
	for _, b := range p.Backends {
		where := "this node"
		if b.Node != mesh.Node {
			where = "node " + strconv.Itoa(int(b.Node))
			for _, n := range t.set.Nodes {
				if n.Index == b.Node {
					where = "node " + n.Name()
				}
			}
		}
		out = append(out, fmt.Sprintf("%s on %s", netip.AddrPortFrom(b.Addr, b.Port), where))
	}
	return strings.Join(out, ", ")
}

// unpublished returns the reason why a port is not published, as far as this node knows.
func (t *tracer) unpublished(mesh ingress.Mesh, node model.NodeID, at netip.Addr) string {
	var there []string
	otherProtocol := ""
	for _, p := range mesh.Ports {
		there = append(there, fmt.Sprintf("%d/%s", p.Published, p.Protocol))
		switch source := cmp.Or(t.client, at); {
		case p.Published != t.port, node != t.set.Self && p.Mode != model.PublishIngress:
		case p.Protocol != t.protocol:
			otherProtocol = fmt.Sprintf("it is published for %s, by %s: add /%[1]s", p.Protocol, t.publisher(p))
		case p.IsPrivate():
			return fmt.Sprintf("it is private: %s opens it only at the nodes' addresses in %s", t.publisher(p), p.Private)
		case p.HostIP.IsValid():
			return fmt.Sprintf("%s opens it only at %s", t.publisher(p), p.HostIP)
		case !opensFor(p, source):
			return fmt.Sprintf("%s does not open it for %s", t.publisher(p), familyOf(source))
		}
	}
	switch {
	case otherProtocol != "":
		return otherProtocol
	case node != t.set.Self:
		return "no service publishes it in ingress mode; for a port in host mode, run the trace on that node"
	case len(there) == 0:
		return "nothing is published on this node"
	}
	return "nothing publishes it; the published ports are " + strings.Join(there, ", ")
}

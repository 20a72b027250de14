package trace

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// endpoint checks an endpoint: its state, its node, and the fabric's entries for it.
func (t *tracer) endpoint(ep model.PeerEndpoint, a netip.Addr) bool {
	t.unreachableWhy = ""
	t.crossesVXLAN = false
	what := fmt.Sprintf("%s at %s is %s on network %s", ep.MAC, a, short(ep.TaskName), t.network(ep.Network))
	row, has := t.in.View.Row(ep.ID, ep.Node)
	switch {
	case ep.Node == "":
		return t.fail("endpoint", what, "its task has no node yet")
	case ep.State.Terminal():
		return t.fail("endpoint", what, "its task does not run: it is "+ep.State.String())
	case ep.State < model.TaskRunning && (!has || row.State == gossip.EndpointUnknown):
		return t.fail("endpoint", what, "its task does not run yet: it is "+ep.State.String())
	case ep.Desired > model.DesireRunning:
		if !t.note("endpoint", what, "its task is "+ep.Desired.String()) {
			return false
		}
	case ep.GivenUp:
		why := "the managers consider its task lost, because its node is disconnected: " +
			"it is used only if no other task is available"
		if ep.Preferred {
			why = "the managers consider its task lost or hide it, because its node is disconnected: " +
				"it is still used, because newer tasks cannot reach tasks in that state"
		}
		if !t.note("endpoint", what, why) {
			return false
		}
	case !t.ok("endpoint", what):
		return false
	}
	return t.sharesNetwork(ep, a) && t.toNode(ep) && t.forwarding(ep, a) && t.policy(ep, a)
}

// sharesNetwork checks that neither end is on the endpoint's network only for its published ports.
func (t *tracer) sharesNetwork(ep model.PeerEndpoint, a netip.Addr) bool {
	if ep.Network != model.PredefinedNetworkID(model.DriverBridge) || ep.Task == t.stack {
		return true
	}
	for _, task := range []model.Task{t.set.Tasks[t.stack], t.set.Tasks[ep.Task]} {
		if t.set.HasOnlyInternalNetworks(task) {
			return t.fail("address", a.String(), fmt.Sprintf("%s has only internal networks, and uses network %s only "+
				"for its published ports", short(task.Name()), t.network(ep.Network)))
		}
	}
	return true
}

func (t *tracer) toNode(ep model.PeerEndpoint) bool {
	if ep.Node == t.set.Self {
		return t.ok("node", "this node")
	}
	n, ok := t.set.Nodes[ep.Node]
	if !ok {
		return t.fail("node", model.ShortID(ep.Node), "unknown node: this node's assignments are out of date")
	}
	found := fmt.Sprintf("%s, VTEP %s", n.Name(), n.Description.VTEP)
	switch {
	case t.in.View.Gone(t.set, ep):
		return t.fail("node", found, "the managers have marked it down: "+n.Status.Message)
	case n.Status.State == model.NodeDown:
		return t.note("node", found, "the managers have marked it down, but its data path answers")
	case t.in.View.Nodes[ep.Node] == gossip.Dead:
		t.unreachableWhy = "node " + n.Name() + " does not answer gossip probes"
	case n.Status.State == model.NodeDisconnected:
		t.unreachableWhy = "node " + n.Name() + " has no session with the managers"
	case !t.in.View.Reaches(t.set, ep):
		t.unreachableWhy = "the data path to node " + n.Name() + " loses packets: see `swarmnet doctor`"
		return t.note("node", found, t.unreachableWhy)
	case t.in.View.Nodes[ep.Node] == gossip.CutOff:
		return t.note("node", found, "its data path answers, but gossip with it is blocked: see `swarmnet doctor`")
	}
	if t.unreachableWhy != "" {
		t.unreachableWhy += ": it is down or cut off"
		return t.note("node", found, t.unreachableWhy)
	}
	return t.ok("node", found)
}

// forwarding checks the fabric's entries for a remote endpoint on an overlay network.
func (t *tracer) forwarding(ep model.PeerEndpoint, a netip.Addr) bool {
	n := t.set.Networks[ep.Network]
	if ep.Node == t.set.Self || n.Spec.Driver != model.DriverOverlay {
		return true
	}
	t.crossesVXLAN = true
	vtep := overlay.VTEPOn(n, t.set.Nodes[ep.Node])
	want := fmt.Sprintf("VNI %s: %s lladdr %s, dst %s", n.VNI, a, ep.MAC, vtep)
	late := ": the daemon should correct that within seconds; if not, see its log"
	f, err := t.probe.Forwarding(n.VNI, n.Encrypted, ep.MAC, a)
	switch {
	case err != nil:
		return t.fail("vtep", want, err.Error())
	case f.MAC.IsZero():
		return t.fail("vtep", want, "the fabric has no neighbour entry for "+a.String()+late)
	case f.MAC != ep.MAC:
		return t.fail("vtep", want, "the fabric's neighbour entry says "+f.MAC.String()+late)
	case !f.VTEP.IsValid():
		return t.fail("vtep", want, "the fabric has no forwarding entry for "+ep.MAC.String()+late)
	case f.VTEP != vtep.Unmap():
		return t.fail("vtep", want, "the fabric's forwarding entry points to "+f.VTEP.String()+late)
	}
	return t.ok("vtep", want) && (!n.Encrypted || t.tunnel(t.set.Nodes[ep.Node]))
}

// tunnel shows the way of an encrypted network to a node.
func (t *tracer) tunnel(to model.Node) bool {
	at := netip.AddrPortFrom(to.Description.VTEP, t.set.Cluster.Encryption.Port).String()
	if p, ok := t.in.Paths[to.ID]; ok {
		at = p.String()
	} else if to.Description.OutboundOnly {
		at = model.PeerPath{Node: to.Name(), Kind: model.PathDirect}.String()
	}
	found := fmt.Sprintf("encrypted by WireGuard (%s) to %s", t.set.Nodes[t.set.Self].Description.WireGuard, at)
	if !to.Description.CanEncrypt() {
		return t.fail("tunnel", found, "node "+to.Name()+" cannot encrypt: run `swarmnet doctor` there")
	}
	return t.ok("tunnel", found)
}

// unusedPort is the port to test if the target has none. Usually nothing listens there, and the refusal shows that the
// host is reachable.
const unusedPort = 9

// connect opens a connection from inside the sandbox. If there is no reply, hint is part of the message.
func (t *tracer) connect(a netip.Addr, port uint16, hint string) bool {
	asked := port != 0
	if !asked {
		port = unusedPort
	}
	to := netip.AddrPortFrom(a, port)
	if t.protocol != model.TCP {
		return t.note("probe", fmt.Sprintf("nothing was sent to %s/%s", to, t.protocol), "only TCP can be tested")
	}
	took, err := t.probe.Dial(t.ctx, t.stack, to)
	found := "TCP to " + to.String() + " from inside " + t.describe(t.from)
	const dropped = "no answer: packets are dropped on the way: run `swarmnet doctor` on a manager"
	switch {
	case err == nil:
		return t.ok("probe", found+": connected in "+took)
	case errors.Is(err, ErrRefused) && !asked:
		return t.ok("probe",
			fmt.Sprintf("%s: %s answers (no port was given, so the closed port %d was probed)", found, a, port))
	case errors.Is(err, ErrRefused):
		const refused = "connection refused: packets arrive, but nothing listens on port %d there, " +
			"except perhaps on loopback"
		return t.fail("probe", found, fmt.Sprintf(refused, port))
	case t.ofParent(a):
		return t.fail("probe", found, "no answer: that is this node, and "+parentApart)
	case errors.Is(err, ErrSilent) && t.unreachableWhy != "":
		return t.fail("probe", found, "no answer: "+t.unreachableWhy)
	case errors.Is(err, ErrSilent) && hint != "":
		return t.fail("probe", found, "no answer: "+hint)
	case errors.Is(err, ErrSilent) && t.crossesVXLAN:
		return t.fail("probe", found, dropped+"; if ping works between the containers and only TCP hangs, "+
			"turn off checksum offload on each node: `ethtool -K IFACE tx-checksum-ip-generic off`")
	case errors.Is(err, ErrSilent):
		return t.fail("probe", found, dropped)
	}
	return t.fail("probe", found, err.Error())
}

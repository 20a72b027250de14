package simulation

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// changeNetwork toggles one setting of a network, or the encryption of all. An earlier change may be under way.
func (d *driver) changeNetwork() {
	ingress, _ := d.truth().IngressNetwork()
	n := d.pickNetwork(append(d.overlays(), ingress))
	field := pick(d, "field", "encrypted", "encrypted", "internal", "internal", "ipv6", "all")
	if n.Spec.Ingress && field == "internal" {
		return
	}
	d.data.hasInterventions = true
	var err error
	if c, _ := d.truth().Cluster(); field == "all" {
		_, err = d.api.UpdateCluster(d.ctx, &pb.UpdateClusterRequest{
			Spec: &pb.ClusterSpec{Encryption: &pb.Encryption{All: !c.Spec.Encryption.All}}, UpdateMask: mask("encryption.all"),
		})
	} else {
		_, err = d.api.UpdateNetwork(d.ctx, &pb.UpdateNetworkRequest{
			Ref: string(n.ID), UpdateMask: mask(field),
			Spec: &pb.NetworkSpec{Encrypted: !n.Spec.Encrypted, Internal: !n.Spec.Internal, Ipv6: true},
		})
	}
	// An internal network has no gateway, so its members may have all addresses of a small subnet.
	if err != nil && !strings.Contains(err.Error(), "no free address for a gateway") {
		d.fail("the change is refused: %v", err)
	}
}

// changeSubnets adds a subnet to a network, or removes its first one.
func (d *driver) changeSubnets() {
	n := d.pickNetwork(filter(d.overlays(), func(n model.Network) bool { return len(n.Subnets) > 0 }))
	var change model.SubnetChange
	if len(n.Subnets) > 1 && d.flag("remove", 2) {
		change.Remove = []netip.Prefix{n.Subnets[0].Prefix}
		d.data.hasInterventions = true
	} else {
		subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 200, byte(d.taken.Number), 0}), 24)
		change.Add = []model.IPAMConfig{{Subnet: subnet}}
	}
	_, _ = d.api.UpdateNetwork(d.ctx, wire.SubnetChangeToProto(string(n.ID), change))
}

// protection is what users have asked of a network, from a revision on.
type protection struct {
	revision            uint64
	encrypted, internal bool
	settled             bool // users have been told that all nodes have it
}

// noteProtections follows each state of the managers. When a change ends, every live node must have it.
func (w *World) noteProtections(s *state.State) {
	if !w.judgesNetworks() {
		return
	}
	for n := range s.Nodes() {
		if n.Status.State == model.NodeDown {
			w.lastDown[n.ID] = s.Revision()
		}
	}
	for n := range s.Networks() {
		now := protection{s.Revision(), s.ShouldEncrypt(n), n.Spec.Internal, !n.Changing}
		history := w.protections[n.ID]
		if last := len(history) - 1; last >= 0 && history[last] == (protection{history[last].revision, now.encrypted, now.internal, now.settled}) {
			continue
		}
		w.protections[n.ID] = append(history, now)
		for _, node := range w.nodes {
			applied, ok := w.appliedNetwork(node, n.ID)
			if ok && now.settled && (applied.Encrypted != now.encrypted || isClosed(applied) != now.internal) {
				w.fail("the change to %s has ended, and %s has %s", n, node.name, node.kernel.set.Networks[n.ID])
			}
		}
	}
}

func isClosed(n overlay.Network) bool { return len(n.Addrs) == 0 && !n.Ingress }

// appliedNetwork returns a network in the kernel of a node, unless the node has yet to catch up after it was down.
func (w *World) appliedNetwork(n *node, id model.NetworkID) (overlay.Network, bool) {
	at := slices.IndexFunc(n.kernel.overlay.Networks, func(o overlay.Network) bool { return o.ID == id && o.VNI != overlay.TwinVNI })
	if at < 0 || n.kernel.set.Revision <= w.lastDown[n.id] || n.kernel.set.Cluster.Epoch != epochOf(w.truth()) {
		return overlay.Network{}, false
	}
	return n.kernel.overlay.Networks[at], true
}

// checkProtection judges a kernel that has just been changed. A network is at least as protected as it was before its
// change, or as one of the changes since has asked. And every other node accepts the kind of packets that it sends.
func (w *World) checkProtection(n *node) {
	for _, id := range sorted(w.protections) {
		applied, ok := w.appliedNetwork(n, id)
		if !ok {
			continue
		}
		mayBePlain, mayBeOpen := false, false
		for _, p := range w.protections[id] {
			if p.revision > max(n.kernel.set.Revision, n.kernel.set.TablesRevision) {
				break
			}
			if p.settled { // the earlier settings excuse nothing any more
				mayBePlain, mayBeOpen = false, false
			}
			mayBePlain = mayBePlain || !p.encrypted
			mayBeOpen = mayBeOpen || !p.internal
		}
		name := n.kernel.set.Networks[id]
		isWronglyPlain := !applied.Encrypted && !mayBePlain
		isWronglyOpen := !isClosed(applied) && !mayBeOpen
		if isWronglyPlain || isWronglyOpen {
			w.fail("%s protects %s less than both before and after", n.name, name)
		}
		for _, peer := range w.nodes {
			theirs, ok := w.appliedNetwork(peer, id)
			if ok && theirs.Encrypted != applied.Encrypted && !(theirs.Switching && applied.Switching) {
				w.fail("%s has %s, and loses packets with %s, which has %s", n.name, name, peer.name, peer.kernel.set.Networks[id])
			}
		}
	}
}

// checkNetworks checks that all networks and their members are as if they had been created with their settings.
func (w *World) checkNetworks() error {
	s := w.truth()
	for n := range s.Networks() {
		if n.Changing || n.Switching || n.Closing || n.Encrypted != s.ShouldEncrypt(n) {
			return fmt.Errorf("%s does not end: %v", n, s.NetworkNotes(n))
		}
		for v := range s.ServicesByNetwork(n.ID) {
			if vips := v.VIPOn(n.ID); len(vips) > 0 && len(vips) != len(n.Families()) && !v.Removing {
				return fmt.Errorf("%s has the virtual IPs %v on %s", v.Spec.Name, vips, n)
			}
		}
	}
	for t := range s.Tasks() {
		if node, _ := s.Node(t.Node); t.Wanted() && !t.Standalone() && node.Status.State == model.NodeReady {
			if err := endpointsFit(s, t); err != nil {
				return fmt.Errorf("%s: %w", t.SlotName(), err)
			}
		}
	}
	return nil
}

func endpointsFit(s *state.State, t model.Task) error {
	v, _ := s.Service(t.Service)
	hasRoute, needsRoute := false, len(v.Ports) > 0
	for e := range s.EndpointsByTask(t.ID) {
		n, _ := s.Network(e.Network)
		routesWithoutGateway := e.DefaultRoute && !n.HasGateway()
		if len(e.Addrs) != len(n.Families()) || routesWithoutGateway {
			return fmt.Errorf("%s does not fit %s; default route: %t", e, n, e.DefaultRoute)
		}
		hasRoute, needsRoute = hasRoute || e.DefaultRoute, needsRoute || n.HasGateway()
	}
	if needsRoute && !hasRoute && !t.Status.State.Terminal() {
		return fmt.Errorf("it has no default route")
	}
	return nil
}

package simulation

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// RunWithNetworkChanges is Run with users who change the settings of networks, also back before a change has ended.
func RunWithNetworkChanges(seed uint64) (failures, trace []string) {
	w := New(seed, 4)
	w.protections = map[model.NetworkID][]protection{}
	w.lastDown = map[model.NodeID]uint64{}
	s := &schedule{World: w}
	if seed%2 == 1 { // subnets of five addresses, so that networks grow during the changes
		c, _ := w.group.truth().Cluster()
		c.Spec.AddrPools = []model.AddrPool{{Base: netip.MustParsePrefix("10.0.0.0/16"), Size: 29}}
		w.group.commit([]state.Command{state.UpdateCluster{Spec: c.Spec}})
	}
	w.run(4 * time.Second)
	s.user(s.network("app"), s.network("back"))
	w.run(time.Second)
	for i := range 2 + w.rnd.IntN(3) {
		s.user(s.create("s" + strconv.Itoa(i)))
	}
	w.run(8 * time.Second)

	changing := true
	var again func()
	again = func() {
		if changing {
			s.changeNetwork()
			w.after(w.between(20*time.Millisecond, 3*time.Second), again)
		}
	}
	again()
	w.run(w.between(0, 5*time.Second))
	s.cuts()
	changing = false
	w.run(30 * time.Second)     // until there is a leader
	for _, n := range w.nodes { // a global service waits for a drained node
		if is, _ := w.group.truth().Node(n.id); is.Spec.Availability != model.AvailabilityActive {
			is.Spec.Availability = model.AvailabilityActive
			w.group.commit([]state.Command{state.UpdateNode{ID: n.id, Spec: is.Spec}})
		}
	}
	w.group.catchUp()
	w.run(2 * time.Minute)
	w.quiet()
	w.changesHaveEnded()
	return w.failures, w.trace
}

// changeNetwork turns one setting of a network over, or the encryption of all.
func (s *schedule) changeNetwork() {
	if s.group.leader == nil {
		return
	}
	api, ctx := s.api()
	all := slices.Collect(s.group.truth().Networks())
	n := all[s.rnd.IntN(len(all))]
	field := []string{"encrypted", "encrypted", "internal", "internal", "ipv6", "all"}[s.rnd.IntN(6)]
	if n.Spec.Ingress && field == "internal" {
		return
	}
	var err error
	if c, _ := s.group.truth().Cluster(); field == "all" {
		s.note("--encrypt-all=%t", !c.Spec.Encryption.All)
		api.TrustedUnderlay = true
		_, err = api.UpdateCluster(ctx, &pb.UpdateClusterRequest{
			Spec:       &pb.ClusterSpec{Encryption: &pb.Encryption{All: !c.Spec.Encryption.All}},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"encryption.all"}},
		})
	} else {
		s.note("%s of %s is turned over", field, n)
		_, err = api.UpdateNetwork(ctx, &pb.UpdateNetworkRequest{
			Ref:        string(n.ID),
			Spec:       &pb.NetworkSpec{Encrypted: !n.Spec.Encrypted, Internal: !n.Spec.Internal, Ipv6: true},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{field}},
		})
	}
	// An internal network has no gateway, so its members may have all addresses of a small subnet.
	if err != nil && !strings.Contains(err.Error(), "no free address for a gateway") {
		s.fail("the change is refused: %v", err)
	}
}

// protection is what users have asked of a network, from a revision on.
type protection struct {
	revision            uint64
	encrypted, internal bool
	settled             bool // users have been told that all nodes have it
}

// noteProtections follows each state of the managers. When a change ends, every live node must have it.
func (w *World) noteProtections(s *state.State) {
	if w.protections == nil {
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
	if at < 0 || n.kernel.set.Revision <= w.lastDown[n.id] {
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
			if p.revision > n.kernel.set.Revision {
				break
			}
			mayBePlain = !p.encrypted || mayBePlain && !p.settled
			mayBeOpen = !p.internal || mayBeOpen && !p.settled
		}
		name := n.kernel.set.Networks[id]
		if !applied.Encrypted && !mayBePlain || !isClosed(applied) && !mayBeOpen {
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

// changesHaveEnded checks that all networks and their members are as if they had been created with their settings.
func (w *World) changesHaveEnded() {
	s := w.group.truth()
	for n := range s.Networks() {
		if n.Changing || n.Switching || n.Closing || n.Encrypted != s.ShouldEncrypt(n) {
			w.fail("%s does not end: %v", n, s.NetworkNotes(n))
		}
		for v := range s.ServicesByNetwork(n.ID) {
			if vips := v.VIPOn(n.ID); len(vips) > 0 && len(vips) != len(n.Families()) && !v.Removing {
				w.fail("%s has the virtual IPs %v on %s", v.Spec.Name, vips, n)
			}
		}
	}
	for t := range s.Tasks() {
		if node, _ := s.Node(t.Node); t.Wanted() && node.Status.State == model.NodeReady {
			if err := endpointsFit(s, t); err != nil {
				w.fail("%s: %v", t.SlotName(), err)
			}
		}
	}
}

func endpointsFit(s *state.State, t model.Task) error {
	v, _ := s.Service(t.Service)
	hasRoute, needsRoute := false, len(v.Ports) > 0
	for e := range s.EndpointsByTask(t.ID) {
		n, _ := s.Network(e.Network)
		if len(e.Addrs) != len(n.Families()) || e.DefaultRoute && !n.HasGateway() {
			return fmt.Errorf("%s does not fit %s; default route: %t", e, n, e.DefaultRoute)
		}
		hasRoute, needsRoute = hasRoute || e.DefaultRoute, needsRoute || n.HasGateway()
	}
	if needsRoute && !hasRoute && !t.Status.State.Terminal() {
		return fmt.Errorf("it has no default route")
	}
	return nil
}

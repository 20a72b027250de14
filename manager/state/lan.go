package state

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// A macvlan network (Spec.LAN) puts tasks directly on the LAN of a host's link, its parent. An outbound-only node
// accepts no connections from other nodes, and its addresses are only valid on its own LAN.

// LANs returns the macvlan networks among the attachments.
func (s *State) LANs(attached []model.NetworkAttachment) (out []model.Network) {
	for _, a := range attached {
		if it, ok := s.networks.get(string(a.Network)); ok && it.v.Spec.LAN {
			out = append(out, it.v)
		}
	}
	return out
}

// CheckLinks returns the reason why a node cannot put a task on its macvlan networks. p is the task's placement.
func (s *State) CheckLinks(attached []model.NetworkAttachment, p model.Placement, node *model.Node) error {
	for _, n := range s.LANs(attached) {
		link, err := n.Spec.LinkOn(node.Description)
		subnet := n.Spec.LANSubnet().Subnet
		outsideSubnet := len(link.Addrs) > 0 && !link.In(subnet)
		switch {
		case err != nil:
			return err
		case outsideSubnet && s.anyParentIn(n, subnet):
			// The name of the link proves nothing, because hosts on other LANs have an eth0, too. This node's link is
			// in another subnet, while that of some other node is in the right one. If no node's link is, none is
			// refused.
			return model.CauseNoLink.Errorf("its %s is not in %s of network %s", link.Name, subnet, n.Spec.Name)
		case node.Description.OutboundOnly && !slices.ContainsFunc(p.Constraints, selectsSite):
			return model.CauseNoLink.Errorf(
				"it is outbound-only, so network %s needs a constraint on its hostname or a label", n.Spec.Name)
		}
	}
	return nil
}

// anyParentIn reports whether the parent link of a macvlan network has an address in a subnet on some node.
func (s *State) anyParentIn(n model.Network, subnet netip.Prefix) bool {
	for node := range s.Shared().Nodes() {
		if link, _ := n.Spec.LinkOn(node.Description); link.In(subnet) {
			return true
		}
	}
	return false
}

// selectsSite reports whether a constraint can tell one site behind NAT from another. The subnets of such sites are
// often the same.
func selectsSite(constraint string) bool {
	key, _, selects := strings.Cut(strings.ToLower(constraint), "==")
	key = strings.TrimSpace(key)
	return selects && (key == "node.id" || key == "node.hostname" || strings.HasPrefix(key, "node.labels."))
}

// describeHostWith describes the node or floating IP that has an address, or returns "". It skips outbound-only nodes,
// whose addresses are only valid at their own site.
func (s *State) describeHostWith(a netip.Addr) string {
	has := func(l model.HostLink) bool {
		return slices.ContainsFunc(l.Addrs, func(p netip.Prefix) bool { return p.Addr() == a })
	}
	for n := range s.Shared().Nodes() {
		if !n.Description.OutboundOnly && slices.ContainsFunc(n.Description.Links, has) {
			return "node " + n.Name()
		}
	}
	for f := range s.FloatingAddresses() {
		if slices.Contains(f.Spec.IPs, a) {
			return "floating IP " + f.Spec.Name
		}
	}
	return ""
}

// checkOnLAN refuses the settings that a service cannot have on a macvlan network.
func checkOnLAN(s model.ServiceSpec, att model.NetworkAttachment, n model.Network) *Rejection {
	switch {
	case !n.Spec.LAN:
		return nil
	case s.HasEgressPolicy():
		return reject(InvalidArgument, "an egress policy cannot restrict macvlan network %s, whose packets bypass "+
			"the node: leave one of them out", n.Spec.Name)
	case !s.Mode.OwnsTasks():
		return reject(InvalidArgument, "an external service needs overlay networks, and %s is a macvlan network",
			n.Spec.Name)
	}
	return checkRange(n, att.ChosenAddrs)
}

// checkRange refuses an automatic IPv4 address on a LAN without a range, because a DHCP server may assign it, too.
func checkRange(n model.Network, requested []netip.Addr) *Rejection {
	if n.Spec.LANSubnet().Range.IsValid() || slices.ContainsFunc(requested, netip.Addr.Is4) {
		return nil
	}
	return reject(InvalidArgument, "macvlan network %s has no ip-range to assign addresses from: "+
		"choose one with ip= or ipv4_address, or create the network with a range", n.Spec.Name)
}

// checkOnLAN refuses a sandbox that cannot join a macvlan network.
func (c CreateAttachment) checkOnLAN(x *tx, t model.Task, n model.Network) *Rejection {
	if !n.Spec.LAN {
		return nil
	}
	node, _ := x.s.Node(c.Node)
	if _, err := n.Spec.LinkOn(node.Description); err != nil {
		return reject(FailedPrecondition, "node %s is not on the LAN: %v", node.Name(), err)
	}
	v, _ := x.s.Service(t.Service) // zero for a standalone sandbox, so only the range is checked
	return checkOnLAN(v.Spec, model.NetworkAttachment{ChosenAddrs: c.Attachment.Addrs}, n)
}

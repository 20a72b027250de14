package model

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// These are the options of networks with the macvlan driver.
const (
	OptionParent      = "parent"
	OptionMacvlanMode = "macvlan_mode"
)

// HostLink is an Ethernet interface of a host, with its IPv4 addresses.
type HostLink struct {
	Name  string
	Addrs []netip.Prefix `json:",omitempty"`
}

// In reports whether the link is in a subnet, or in a part of it.
func (l HostLink) In(subnet netip.Prefix) bool { return slices.ContainsFunc(l.Addrs, subnet.Overlaps) }

// LANSubnet returns the IPv4 subnet of a macvlan network.
func (s NetworkSpec) LANSubnet() IPAMConfig {
	for _, c := range s.IPAM {
		if c.Subnet.Addr().Is4() {
			return c
		}
	}
	return IPAMConfig{}
}

// ParentOn returns the name of a macvlan network's parent on a node. Empty stands for its link in the subnet.
func (s NetworkSpec) ParentOn(d NodeDescription) string {
	return cmp.Or(d.Parents[s.ConfigFrom], s.Options[OptionParent])
}

// LinkOn returns the parent of a macvlan network on a node. It may be a VLAN device that the node can create.
func (s NetworkSpec) LinkOn(d NodeDescription) (HostLink, error) {
	parent := s.ParentOn(d)
	subnet := s.LANSubnet().Subnet
	for _, l := range d.Links {
		bySubnet := parent == "" && l.In(subnet)
		if bySubnet || l.Name == parent {
			return l, nil
		}
	}
	carriesVLAN := func(l HostLink) bool {
		text, ok := strings.CutPrefix(parent, l.Name+".")
		id, _ := strconv.Atoi(text)
		return ok && id >= 1 && id <= 4094 // IEEE 802.1Q, 9.6
	}
	switch {
	case parent == "":
		return HostLink{}, CauseNoLink.Errorf("it has no interface in %s for network %s", subnet, s.Name)
	case !slices.ContainsFunc(d.Links, carriesVLAN):
		return HostLink{}, CauseNoLink.Errorf("it has no interface %s for network %s", parent, s.Name)
	}
	return HostLink{Name: parent}, nil
}

// RoutesPorts reports whether published ports can lead to the members of the network.
func (n Network) RoutesPorts() bool { return n.HasGateway() && !n.Spec.LAN }

func (s NetworkSpec) validateLAN() error {
	const longestName = 15 // IFNAMSIZ
	parent := s.Options[OptionParent]
	switch {
	case !s.LAN:
		return nil
	case s.Driver != DriverMacvlan:
		return fmt.Errorf("a network on a LAN has the driver macvlan, not %q", s.Driver)
	case s.Ingress, s.Encrypted, s.Multicast:
		return errors.New("ingress, encrypted and multicast are for overlay networks: a macvlan network is the LAN")
	case s.Options[OptionMacvlanMode] == "passthru":
		return errors.New("macvlan_mode=passthru would take the interface from a node: use it with scope local")
	case len(parent) > longestName, strings.ContainsAny(parent, "/: \t\n"):
		return fmt.Errorf("parent %q is not the name of an interface", parent)
	case !s.LANSubnet().Subnet.IsValid():
		return &FieldError{"subnet", "a macvlan network needs the IPv4 subnet of its LAN"}
	case s.SeveralSubnets():
		return errors.New("a macvlan network has one subnet of each family: make a second network")
	case s.IPv6 && len(s.IPAM) == 1:
		return &FieldError{"subnet", "a macvlan network with IPv6 needs the IPv6 subnet of its LAN, too"}
	}
	return nil
}

// ChosenAddr returns the chosen address of a family, or the zero Addr.
func (a NetworkAttachment) ChosenAddr(is6 bool) netip.Addr {
	for _, addr := range a.ChosenAddrs {
		if addr.Is6() == is6 {
			return addr
		}
	}
	return netip.Addr{}
}

// ChoosesAddresses reports whether the service has a chosen address on one of its networks.
func (s ServiceSpec) ChoosesAddresses() bool {
	return slices.ContainsFunc(s.Networks, func(a NetworkAttachment) bool { return len(a.ChosenAddrs) > 0 })
}

// KeepsAddresses reports whether each task gets the addresses of the one before it. A chosen address implies that.
func (s ServiceSpec) KeepsAddresses() bool { return s.KeepAddresses || s.ChoosesAddresses() }

func (s ServiceSpec) validateChosen() error {
	for _, a := range s.Networks {
		fixed := NetworkAttachment{EndpointSettings: EndpointSettings{Addrs: a.ChosenAddrs}}
		switch err := fixed.Validate(); {
		case err != nil:
			return err
		case len(a.ChosenAddrs) == 0:
		case a.Network == hostNetwork:
			return errors.New("tasks on network host have the addresses of their hosts: leave the address out")
		case s.Mode != Replicated:
			return fmt.Errorf("address %s needs a replicated service, and this one is %s", a.ChosenAddrs[0], s.Mode)
		case s.Replicas > 1:
			return fmt.Errorf("address %s is for one task, not for %d replicas: leave it out, or run one",
				a.ChosenAddrs[0], s.Replicas)
		}
	}
	return nil
}

// WithLANDefaults returns the spec with its default for a lost node. onLAN means that it has a macvlan network. A node
// that has lost the managers is still on its LAN, so a task must be fenced before another one gets its address. A task
// with a volume waits for its node instead.
func (s ServiceSpec) WithLANDefaults(onLAN bool) ServiceSpec {
	loss := &s.Task.NodeLoss
	after := cmp.Or(loss.FenceAfter, DefaultFenceAfter)
	if loss.Implied && loss.Action == NodeLossFence {
		*loss = NodeLossPolicy{}
	}
	loss.Implied = false
	replacedByDefault := loss.Action == NodeLossDefault && s.Task.OnNodeLoss() == NodeLossReplace
	if onLAN && s.KeepsAddresses() && replacedByDefault {
		*loss = NodeLossPolicy{Action: NodeLossFence, FenceAfter: after, Implied: true}
	}
	return s
}

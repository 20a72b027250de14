package model

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// VNI is a VXLAN network identifier (RFC 7348 section 5). It has 24 bits. 0 means that none is assigned yet.
type VNI uint32

const (
	// FirstVNI is the lowest VNI that the cluster assigns by itself. The ingress network gets it.
	FirstVNI VNI = 4096
	MaxVNI   VNI = 1<<24 - 1

	DefaultDataPathPort uint16 = 4789
)

func (v VNI) String() string { return strconv.FormatUint(uint64(v), 10) }

// ParseVNI parses a decimal VNI between 1 and 2^24-1.
func ParseVNI(s string) (VNI, error) {
	n, err := strconv.ParseUint(s, 10, 32)
	if err != nil || n == 0 || VNI(n) > MaxVNI {
		return 0, fmt.Errorf("%q is not a VNI: expected a number from 1 to %d", s, MaxVNI)
	}
	return VNI(n), nil
}

// MAC is an Ethernet address.
type MAC [6]byte

func (m MAC) String() string { return net.HardwareAddr(m[:]).String() }
func (m MAC) IsZero() bool   { return m == MAC{} }

// ParseMAC parses an Ethernet address with colons.
func ParseMAC(s string) (MAC, error) {
	hw, err := net.ParseMAC(s)
	if err != nil || len(hw) != 6 {
		return MAC{}, fmt.Errorf("%q is not an Ethernet address", s)
	}
	return MAC(hw), nil
}

// MACFor returns the Ethernet address of the interface with the given IP address. It is 02:42 and the four octets of an
// IPv4 address, or 02:43 and four characters of a digest of an IPv6 address.
func MACFor(addr netip.Addr) MAC {
	addr = addr.Unmap()
	if addr.Is4() {
		a := addr.As4()
		return MAC{0x02, 0x42, a[0], a[1], a[2], a[3]}
	}
	id := DeriveID("mac", addr.String())
	return MAC{0x02, 0x43, id[0], id[1], id[2], id[3]}
}

// GatewayMAC returns the MAC address of a network's gateway. It is the same on every node, as for a distributed anycast
// gateway.
func GatewayMAC(v VNI) MAC {
	return MAC{0x02, 0x44, 0, byte(v >> 16), byte(v >> 8), byte(v)}
}

// These are the names of the built-in drivers.
const (
	DriverOverlay = "overlay"
	DriverBridge  = "bridge"
	DriverMacvlan = "macvlan"
	DriverCNI     = "cni"
	DriverHost    = "host"
	DriverNone    = "none"
)

// IngressNetworkName is the default name of the network for the routing mesh. A network with another name can replace
// it with --ingress.
const IngressNetworkName = "ingress"

// NetworkSpec has the user's settings of a network.
type NetworkSpec struct {
	Name       string
	Labels     map[string]string
	Driver     string
	Options    map[string]string
	Internal   bool // no gateway, no egress
	Attachable bool // sandboxes outside services may join
	Ingress    bool // carries the routing mesh
	IPv6       bool // has an IPv6 subnet, too
	IPAM       []IPAMConfig
	Encrypted  bool // by WireGuard, between nodes
	Multicast  bool `json:",omitempty"` // multicast and broadcast reach other nodes
	// LAN marks a macvlan network of the cluster. Its VNI is only a number, because its packets bypass the fabric.
	LAN bool `json:",omitempty"`
	// ConfigOnly marks a network of a node that only holds settings. ConfigFrom names such a network: see ParentOn.
	ConfigOnly bool   `json:",omitempty"`
	ConfigFrom string `json:",omitempty"`
}

// IPAMConfig requests one subnet. A zero Subnet stands for any free one in the cluster's pools.
type IPAMConfig struct {
	Subnet  netip.Prefix
	Gateway netip.Addr            // zero: the first address of the subnet
	Range   netip.Prefix          // range for assigned addresses; zero: the whole subnet
	Aux     map[string]netip.Addr // addresses in use by others, which are never assigned
}

// Network is a virtual layer 2 network with its VNI and subnets.
type Network struct {
	ID      NetworkID
	Meta    Meta
	Spec    NetworkSpec
	VNI     VNI      // 0 until allocated
	Subnets []Subnet // empty until allocated; those of IPv4 first
	// FormerSubnets are the latest that users have removed. The network does not grow into them.
	FormerSubnets []netip.Prefix `json:",omitempty"`
	// Conf is the configuration of a driver with its own address management, from the time when the network was
	// created. For a cni network, it is the JSON list of plugins, and there are no Subnets. It is empty for other
	// drivers.
	Conf string
	// Encrypted means that the nodes send its packets through the tunnel. It follows Spec.Encrypted and the cluster's
	// Encryption.All, during Switching with a delay.
	Encrypted bool
	// Changing is set until all nodes have followed a change of the settings.
	Changing bool `json:",omitempty"`
	// Switching is set while its encryption changes. The nodes then accept its packets both plain and encrypted.
	Switching bool `json:",omitempty"`
	// Closing is set while it has become internal, but tasks that wait for their replacement still use its gateway.
	Closing bool `json:",omitempty"`
}

// Subnet is a subnet that is assigned to a network.
type Subnet struct {
	Prefix  netip.Prefix
	Gateway netip.Addr // zero if the network has been internal ever since it got the subnet
	Range   netip.Prefix
	Aux     map[string]netip.Addr
	// Adding means that the nodes are still learning the subnet. Removing means that it goes when its last address is
	// free and has rested.
	Adding, Removing bool `json:",omitempty"`
}

// Open reports whether the subnet gives out addresses.
func (s Subnet) Open() bool { return !s.Adding && !s.Removing }

// Fits reports whether the subnet has the settings of a request. Without a gateway on either side, any fits.
func (s Subnet) Fits(c IPAMConfig) bool {
	otherGateway := s.Gateway.IsValid() && c.Gateway.IsValid() && s.Gateway != c.Gateway
	return s.Prefix == c.Subnet && !otherGateway && s.Range == c.Range && maps.Equal(s.Aux, c.Aux)
}

// SubnetChange asks for other subnets of a network.
type SubnetChange struct {
	Add         []IPAMConfig // a zero Subnet stands for a free one of IPv4
	AddFreeIPv6 uint32       // number of free IPv6 subnets to add
	Remove      []netip.Prefix
	// SetAside are addresses that services are about to choose. It excludes the other fields.
	SetAside []netip.Addr
}

// IsZero reports whether nothing is asked for.
func (c SubnetChange) IsZero() bool {
	return len(c.Add)+len(c.Remove)+len(c.SetAside) == 0 && c.AddFreeIPv6 == 0
}

// SubnetOf returns the subnet that contains an address.
func (n Network) SubnetOf(a netip.Addr) (Subnet, bool) {
	for _, sub := range n.Subnets {
		if sub.Prefix.Contains(a) {
			return sub, true
		}
	}
	return Subnet{}, false
}

// IsAutomatic reports whether swarmnet has chosen a subnet that stays in the network. Such a network grows.
func (n Network) IsAutomatic(sub Subnet) bool {
	names := func(c IPAMConfig) bool { return c.Subnet == sub.Prefix }
	return !sub.Removing && !n.Spec.LAN && !slices.ContainsFunc(n.Spec.IPAM, names)
}

// SubnetsBeside returns the subnets that contain none of a member's addresses. They are on its link all the same.
func (n Network) SubnetsBeside(addrs []netip.Prefix) (out []netip.Prefix) {
	for _, sub := range n.Subnets {
		ofFamily := func(p netip.Prefix) bool { return p.Addr().Is6() == sub.Prefix.Addr().Is6() }
		if i := slices.IndexFunc(addrs, ofFamily); i >= 0 && !sub.Prefix.Contains(addrs[i].Addr()) {
			out = append(out, sub.Prefix)
		}
	}
	return out
}

// Families returns false for IPv4 and true for IPv6, if the network has such a subnet. A member has one address of
// each.
func (n Network) Families() (is6 []bool) {
	for _, sub := range n.Subnets {
		if six := sub.Prefix.Addr().Is6(); !slices.Contains(is6, six) {
			is6 = append(is6, six)
		}
	}
	return is6
}

// Allocated reports whether the network has its VNI, and its subnets if its driver needs some.
func (n Network) Allocated() bool { return n.VNI != 0 && (len(n.Subnets) > 0 || n.Conf != "") }

// PredefinedNetworkID returns the id of a network that exists on every node. It is the same on all nodes.
func PredefinedNetworkID(name string) NetworkID { return NetworkID(DeriveID("local network", name)) }

// OnHost reports whether the networks of a service or task include the network host. Its tasks then use the network
// stacks of their hosts and have no endpoints.
func OnHost(networks []NetworkAttachment) bool {
	return slices.ContainsFunc(networks, func(a NetworkAttachment) bool { return a.Network == hostNetwork })
}

var hostNetwork = PredefinedNetworkID(DriverHost)

// HasNames reports whether members of the network can resolve each other's names. They cannot on the ingress network,
// which only connects nodes, and on the predefined bridge.
func (n Network) HasNames() bool {
	return !n.Spec.Ingress && n.ID != PredefinedNetworkID(DriverBridge)
}

// HasGateway reports whether the network has a gateway to other networks.
func (n Network) HasGateway() bool { return !n.Spec.Internal }

// WantsEncryption reports whether the network is encrypted once all changes are complete. all is the cluster's
// Encryption.All.
func (n Network) WantsEncryption(all bool) bool { return n.Spec.Encrypted || all && !n.Spec.LAN }

// ServesGateway reports whether the nodes route for the network. Unlike HasGateway, it holds while it is Closing.
func (n Network) ServesGateway() bool { return n.HasGateway() || n.Closing }

func (n Network) String() string {
	s := fmt.Sprintf("network %s driver=%s", n.Spec.Name, n.Spec.Driver)
	if n.VNI != 0 && !n.Spec.LAN {
		s += " vni=" + n.VNI.String()
	}
	if n.Encrypted {
		s += " encrypted"
	}
	if n.Spec.Multicast {
		s += " multicast"
	}
	if n.Changing {
		s += " changing"
	}
	if n.Switching {
		s += " switching"
	}
	if n.Closing {
		s += " closing"
	}
	for _, sub := range n.Subnets {
		s += " subnet=" + sub.Prefix.String()
		if sub.Adding {
			s += " (adding)"
		} else if sub.Removing {
			s += " (removing)"
		}
		if sub.Gateway.IsValid() {
			s += " gateway=" + sub.Gateway.String()
		}
	}
	return s
}

// Endpoint is the interface of one sandbox on one network.
type Endpoint struct {
	ID      EndpointID
	Meta    Meta
	Network NetworkID
	Task    TaskID
	Service ServiceID // empty for a sandbox outside services, unless it has joined an external service on the network
	Node    NodeID    // empty until the task is placed
	MAC     MAC
	// Addrs are the addresses with the prefix length of their subnets, at most one of each family.
	Addrs   []netip.Prefix
	Aliases []string
	// DefaultRoute is set for the endpoint with the sandbox's default route. Connections to published ports go to its
	// addresses, because a server on the wildcard address then replies from the right one.
	DefaultRoute bool
	// Gateways and DNS come from a driver with its own address management. They are empty for all other networks.
	Gateways []netip.Addr
	DNS      DNSConfig
}

// EndpointIDOf returns the id of a task's endpoint on a network of the cluster.
func EndpointIDOf(t TaskID, n NetworkID) EndpointID {
	return EndpointID(DeriveID("endpoint", string(t), string(n)))
}

// Addr returns the endpoint's IPv6 address if is6 is set, or else its IPv4 address. Without one, it returns the zero
// Addr.
func (e Endpoint) Addr(is6 bool) netip.Addr {
	for _, p := range e.Addrs {
		if p.Addr().Is6() == is6 {
			return p.Addr()
		}
	}
	return netip.Addr{}
}

// Equal reports whether two endpoints are equal in every field. It must be fast, because it runs for ten thousand
// endpoints at a time.
func (e Endpoint) Equal(f Endpoint) bool {
	return e.ID == f.ID && e.Meta == f.Meta && e.Network == f.Network && e.Task == f.Task && e.Service == f.Service && e.Node == f.Node && e.MAC == f.MAC &&
		e.DefaultRoute == f.DefaultRoute && slices.Equal(e.Addrs, f.Addrs) && slices.Equal(e.Aliases, f.Aliases) && slices.Equal(e.Gateways, f.Gateways) &&
		slices.Equal(e.DNS.Servers, f.DNS.Servers) && slices.Equal(e.DNS.Search, f.DNS.Search) && slices.Equal(e.DNS.Options, f.DNS.Options)
}

func (e Endpoint) String() string {
	addrs := make([]string, len(e.Addrs))
	for i, a := range e.Addrs {
		addrs[i] = a.String()
	}
	return fmt.Sprintf("endpoint %s mac=%s addr=%s", ShortID(e.ID), e.MAC, strings.Join(addrs, ","))
}

// These are the options of networks with the overlay driver.
const (
	OptionVNI = "vni"
	OptionMTU = "mtu"
	// OptionMulticast is another way to set NetworkSpec.Multicast.
	OptionMulticast = "multicast"
)

// Validate checks the spec without knowledge of other objects. It accepts only networks of the cluster.
func (s NetworkSpec) Validate() error { return s.validate(63) }

func (s NetworkSpec) validate(longestName int) error {
	if err := checkName("network", s.Name, longestName, true); err != nil {
		return err
	}
	switch s.Name {
	case DriverBridge, DriverHost, DriverNone:
		return fmt.Errorf("network name %q is predefined on every node: choose another", s.Name)
	}
	if s.ConfigOnly {
		return errors.New("a config-only network belongs to one node: create it there, without a scope")
	}
	if err := s.validateLAN(); err != nil {
		return err
	}
	if s.Driver != DriverOverlay && !s.LAN {
		return fmt.Errorf("networks of driver %q are not the cluster's to make: overlay is the driver that it knows", s.Driver)
	}
	if err := checkLabels(s.Labels); err != nil {
		return err
	}
	if s.Ingress && (s.Internal || s.Attachable) {
		return errors.New("an ingress network carries the routing mesh alone: it is neither internal nor attachable")
	}
	if s.Ingress && s.Multicast {
		return errors.New("an ingress network carries the routing mesh alone: give multicast to another network")
	}
	if err := s.validateOptions(); err != nil {
		return err
	}
	return s.validateIPAM()
}

func (s NetworkSpec) validateOptions() error {
	if _, err := s.WantedVNI(); err != nil {
		return err
	}
	if v, ok := s.Options[OptionMTU]; ok {
		// Every host accepts 576 octets (RFC 791 section 3.1), and every IPv6 link 1280 (RFC 8200 section 5).
		least := 576
		if s.IPv6 {
			least = 1280
		}
		if n := s.WantedMTU(); n < least || n > 65535 {
			return fmt.Errorf("option mtu=%s is not possible: expected a number from %d to 65535", v, least)
		}
	}
	return nil
}

// WantedMTU returns the value of the mtu option in octets. It returns 0 if the option is missing or not a number.
func (s NetworkSpec) WantedMTU() int {
	n, _ := strconv.Atoi(s.Options[OptionMTU])
	return n
}

// WantedVNI returns the value of the vni option, or 0 without it.
func (s NetworkSpec) WantedVNI() (VNI, error) {
	v, ok := s.Options[OptionVNI]
	if !ok {
		return 0, nil
	}
	vni, err := ParseVNI(v)
	if err != nil {
		return 0, fmt.Errorf("option vni: %w", err)
	}
	return vni, nil
}

func (s NetworkSpec) validateIPAM() error {
	for _, c := range s.IPAM {
		if err := c.Validate(); err != nil {
			return err
		}
	}
	for i, c := range s.IPAM {
		if c.Subnet.Addr().Is6() && !s.IPv6 {
			return &FieldError{"ipv6", "an IPv6 subnet needs a network with IPv6"}
		}
		for _, o := range s.IPAM[:i] {
			switch {
			case o.Subnet.Addr().Is6() != c.Subnet.Addr().Is6():
			case !o.Subnet.IsValid() || !c.Subnet.IsValid():
				return &FieldError{"subnet", "of several IPv4 subnets, each must be named"}
			case o.Subnet.Overlaps(c.Subnet):
				return fmt.Errorf("subnet %s overlaps subnet %s: choose another", c.Subnet, o.Subnet)
			}
		}
	}
	return nil
}

// SeveralSubnets reports whether the spec requests more than one subnet of a family.
func (s NetworkSpec) SeveralSubnets() bool {
	return len(s.IPAM) > 2 || len(s.IPAM) == 2 && s.IPAM[0].Subnet.Addr().Is6() == s.IPAM[1].Subnet.Addr().Is6()
}

// Validate checks the request without knowledge of other networks.
func (c IPAMConfig) Validate() error {
	if !c.Subnet.IsValid() {
		if c.Gateway.IsValid() || c.Range.IsValid() || len(c.Aux) > 0 {
			return &FieldError{"subnet", "a gateway, a range or an auxiliary address needs its subnet"}
		}
		return nil
	}
	if m := c.Subnet.Masked(); m != c.Subnet {
		return fmt.Errorf("subnet %s has host bits set: did you mean %s?", c.Subnet, m)
	}
	a := c.Subnet.Addr()
	if a.Is4In6() || a.IsMulticast() || a.IsLoopback() || a.IsUnspecified() || a.IsLinkLocalUnicast() {
		return fmt.Errorf("subnet %s is not of addresses for hosts: take one like %s", c.Subnet, exampleSubnet(a))
	}
	if most := a.BitLen() - 2; c.Subnet.Bits() > most {
		return fmt.Errorf("subnet %s is too small for a gateway and a host: /%d is the smallest", c.Subnet, most)
	}
	if c.Range.IsValid() {
		if m := c.Range.Masked(); m != c.Range {
			return fmt.Errorf("ip-range %s has host bits set: did you mean %s?", c.Range, m)
		}
		if !c.Subnet.Contains(c.Range.Addr()) || c.Range.Bits() < c.Subnet.Bits() {
			return fmt.Errorf("ip-range %s is outside the subnet %s", c.Range, c.Subnet)
		}
	}
	if c.Gateway.IsValid() {
		if err := c.inside("gateway", c.Gateway); err != nil {
			return err
		}
	}
	names := make([]string, 0, len(c.Aux))
	for name := range c.Aux {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		if err := c.inside("auxiliary address "+name, c.Aux[name]); err != nil {
			return err
		}
		if c.Aux[name] == c.Gateway {
			return fmt.Errorf("auxiliary address %s and the gateway are both %s", name, c.Gateway)
		}
	}
	return nil
}

// exampleSubnet returns a valid subnet of the same family, for error messages.
func exampleSubnet(like netip.Addr) string {
	if like.Is4() {
		return "10.1.0.0/24"
	}
	return "fd12:3456:789a::/64" // RFC 4193
}

func (c IPAMConfig) inside(what string, a netip.Addr) error {
	switch {
	case !c.Subnet.Contains(a):
		return fmt.Errorf("%s %s is outside the subnet %s", what, a, c.Subnet)
	case a == c.Subnet.Addr():
		return fmt.Errorf("%s %s is the address of the subnet %s itself", what, a, c.Subnet)
	case a.Is4() && !c.Subnet.Contains(a.Next()):
		return fmt.Errorf("%s %s is the broadcast address of the subnet %s", what, a, c.Subnet)
	}
	return nil
}

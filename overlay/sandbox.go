package overlay

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// Sandbox is the desired state of a network namespace.
type Sandbox struct {
	Name       string
	Interfaces []Interface // eth0, eth1, …
	Adopted    bool        // another program has made it
	// Administered is set if a workload in it has asked for NET_ADMIN. Its changes of the network then stay.
	Administered bool
	// WithoutIPv6 is set if the task turns IPv6 off.
	WithoutIPv6 bool
	// AllowTo is the egress policy of the task's service. With an interface that is OnlyReplies, it allows nothing.
	AllowTo []string
}

// OnLAN reports whether the sandbox is on a macvlan network of the cluster.
func (s Sandbox) OnLAN() bool {
	return slices.ContainsFunc(s.Interfaces, func(i Interface) bool { return i.LAN })
}

// OnlyReplies reports whether the sandbox has its default route only to reply to the clients of published ports.
func (s Sandbox) OnlyReplies() bool {
	return slices.ContainsFunc(s.Interfaces, func(i Interface) bool { return i.OnlyReplies })
}

// WayOut returns the interface with the sandbox's default routes, or zero.
func (s Sandbox) WayOut() Interface {
	for _, i := range s.Interfaces {
		if len(i.DefaultVia) > 0 {
			return i
		}
	}
	return Interface{}
}

// Interface is an interface of a sandbox on one network.
type Interface struct {
	Name  string
	MAC   model.MAC
	Addrs []netip.Prefix
	MTU   int // octets; 0 is only valid with Parent and means the parent's MTU
	VNI   model.VNI
	// OnLink are the network's other subnets, in which the interface has no address.
	OnLink []netip.Prefix
	// Multicast is set if the network carries multicast and broadcast between nodes.
	Multicast bool
	// OnlyReplies is set on the interface that a task with only internal networks gets for its published ports. It
	// carries their connections and no others.
	OnlyReplies bool
	// Isolated prevents connections to the other members of the network.
	Isolated bool
	// Parent is the host's device of a macvlan interface, and Mode its mode. Both are empty for other interfaces.
	Parent, Mode string
	// LAN is set on a macvlan network of the cluster. Parent may then be a subnet: see sandbox.Macvlan.
	LAN bool
	// Via are the gateways of the network, at most one of each family. Packets with an address of this interface use
	// them, regardless of the default routes.
	Via []netip.Addr
	// Wish is set if a driver creates the interface itself. Then only Name is used of the fields above.
	Wish *driver.Wish
	// DefaultVia are the gateways of the sandbox's default routes, at most one of each family. Only one interface has
	// them.
	DefaultVia []netip.Addr
	// Moving is that of the model.Claim.
	Moving bool
}

// InFabric reports whether the interface is a port of a bridge in the fabric, as on overlay and bridge networks.
func (i Interface) InFabric() bool { return i.Parent == "" && i.Wish == nil }

// Package hostlinks reads which of a host's interfaces are uplinks, and which private networks the host uses.
package hostlinks

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// Roles has the names of the interfaces that are no uplinks. The interface of a default route is always an uplink.
type Roles struct {
	// GuestBridges lead only to containers and virtual machines of this host.
	GuestBridges []string
	// Tunnels belong to a VPN, or to another program's overlay network.
	Tunnels []string
}

// Kinds of interfaces, as in nl.Link.
var (
	hardwareKinds = []string{"", "bond", "team", "vlan"}
	tunnelKinds   = []string{"tuntap", "wireguard", "ovpn", "ovpn-dco", "xfrm", "vti", "ipip", "gre", "vxlan", "geneve"}
)

// rolesOf classifies interfaces. defaults has the indexes of those with a default route.
func rolesOf(links []nl.Link, defaults []int) (roles Roles) {
	for _, l := range links {
		isHardwarePort := func(port nl.Link) bool { return port.Master == l.Index && slices.Contains(hardwareKinds, port.Kind) }
		switch {
		case slices.Contains(defaults, l.Index):
		case l.Kind == "bridge" && !slices.ContainsFunc(links, isHardwarePort):
			roles.GuestBridges = append(roles.GuestBridges, l.Name)
		case slices.Contains(tunnelKinds, l.Kind):
			roles.Tunnels = append(roles.Tunnels, l.Name)
		}
	}
	return roles
}

// ReadRoles returns the roles of the host's interfaces. If they cannot be read, all count as uplinks.
func ReadRoles() Roles {
	host, err := nl.Open("")
	if err != nil {
		return Roles{}
	}
	defer host.Close()
	links, err := host.Links()
	if err != nil {
		return Roles{}
	}
	var defaults []int
	err = host.EachRoute(func() { defaults = nil }, func(r nl.Route) {
		if r.Dst.Bits() == 0 {
			defaults = append(defaults, r.Index)
		}
	})
	if err != nil {
		return Roles{}
	}
	return rolesOf(links, defaults)
}

package daemon

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/hostlinks"
)

// withoutLinks leaves out the addresses of the interfaces in links, unless no address would remain.
func (h hostAddrs) withoutLinks(links []string) hostAddrs {
	rest := h.where(func(a hostAddr) bool { return !slices.Contains(links, a.link) })
	if len(rest) == 0 {
		return h
	}
	return rest
}

// chooseAdvertised returns the only address that other nodes are likely to reach, for a new member.
func (h hostAddrs) chooseAdvertised(roles hostlinks.Roles) (netip.Addr, error) {
	// Leave out the bridges for this host's containers and virtual machines. Tunnels count in the first try, so that a
	// tunnel with the only IPv4 address wins over an uplink with IPv6.
	candidates := h.withoutInternalLinks().withoutLinks(roles.GuestBridges)
	addr, err := candidates.onlyAddr("this host")
	if err == nil {
		return addr, nil
	}
	// Several addresses remain: try again without the tunnels.
	if uplink, err := candidates.withoutLinks(roles.Tunnels).onlyAddr("this host"); err == nil {
		return uplink, nil
	}
	return addr, fmt.Errorf("%w with --advertise-addr", err) // err ends in "choose one" or "give one"
}

// soleUplinkAddr returns the address of the host's only uplink, preferably IPv4. If there are several, it returns an
// error that asks the user to choose.
func soleUplinkAddr() (netip.Addr, error) {
	all, err := readHostAddrs()
	if err != nil {
		return netip.Addr{}, err
	}
	return all.chooseAdvertised(hostlinks.ReadRoles())
}

// uplinkAddrs returns the addresses of the host's uplinks that have the family of like.
func (h hostAddrs) uplinkAddrs(roles hostlinks.Roles, like netip.Addr) hostAddrs {
	return h.withoutInternalLinks().where(func(a hostAddr) bool {
		isUplink := !slices.Contains(roles.GuestBridges, a.link) && !slices.Contains(roles.Tunnels, a.link)
		return isUplink && a.addr.Is4() == like.Is4()
	})
}

// isOnOnlyUplink reports whether an uplink has addr, and no other uplink has an address of that family.
func (h hostAddrs) isOnOnlyUplink(roles hostlinks.Roles, addr netip.Addr) bool {
	uplinks := h.uplinkAddrs(roles, addr)
	held, ok := uplinks.find(addr)
	return ok && !slices.ContainsFunc(uplinks, func(a hostAddr) bool { return a.link != held.link })
}

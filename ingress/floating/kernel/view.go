package kernel

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// View has the links and addresses of a host at one time.
type View struct {
	links         []nl.Link
	own, floating []nl.Addr
}

// Read returns the current view.
func (h Host) Read() (v View, err error) {
	c, err := nl.Open(h.NS)
	if err != nil {
		return v, err
	}
	defer c.Close()
	if v.links, err = c.Links(); err != nil {
		return v, err
	}
	if v.own, err = c.LinkAddrs(0); err != nil {
		return v, err
	}
	v.floating, err = c.FloatingAddrs()
	return v, err
}

// Floats reports whether the host has an address as a floating one.
func (v View) Floats(ip netip.Addr) bool {
	return slices.ContainsFunc(v.floating, func(a nl.Addr) bool { return a.Prefix.Addr() == ip })
}

// Has reports whether a link has one of some floating addresses.
func (v View) Has(link int, ips []netip.Addr) bool {
	return slices.ContainsFunc(v.floating, func(a nl.Addr) bool {
		return a.Index == link && slices.Contains(ips, a.Prefix.Addr())
	})
}

// Uses returns the MAC of the link that has an address, as its own or as a floating one.
func (v View) Uses(ip netip.Addr) (model.MAC, bool) {
	for _, a := range slices.Concat(v.own, v.floating) {
		at := slices.IndexFunc(v.links, func(l nl.Link) bool { return l.Index == a.Index })
		if a.Prefix.Addr() == ip && at >= 0 {
			return v.links[at].MAC, true
		}
	}
	return model.MAC{}, false
}

// IsOwn reports whether a link of the host has a MAC. Each link on a LAN answers for the addresses of all.
func (v View) IsOwn(mac model.MAC) bool {
	return slices.ContainsFunc(v.links, func(l nl.Link) bool { return l.MAC == mac })
}

// LinkFor returns the link on which the host would hold an address, or the reason why there is none.
func (v View) LinkFor(s model.FloatingSpec) (_ floating.Link, whyNot string) {
	for _, a := range v.own {
		if slices.Contains(s.IPs, a.Prefix.Addr()) {
			return floating.Link{}, fmt.Sprintf("%s is its own address", a.Prefix.Addr())
		}
		if at := slices.IndexFunc(s.IPs, func(ip netip.Addr) bool { return reserved(a.Prefix, ip) }); at >= 0 {
			return floating.Link{}, fmt.Sprintf("%s is no host's address in %s", s.IPs[at], a.Prefix.Masked())
		}
	}
	whyNot = "it has no interface " + s.Interface
	if s.Interface == "" {
		whyNot = fmt.Sprintf("it has no link in the subnet of %s", s.IPs[0])
		if s.Routed {
			whyNot += ": name one with --interface"
		}
	}
	for _, l := range v.links {
		own, outside := v.ownFor(l.Index, s.IPs)
		switch {
		case s.Interface != "" && l.Name != s.Interface:
		case s.Interface == "" && len(outside) == len(s.IPs):
		case s.Interface == "" && len(outside) > 0:
			whyNot = fmt.Sprintf("its link %s is not in the subnet of %s", l.Name, outside[0])
		case l.MAC.IsZero():
			whyNot = fmt.Sprintf("its link %s is no Ethernet", l.Name)
		case !l.Running:
			whyNot = fmt.Sprintf("its link %s is down", l.Name)
		default:
			return floating.Link{Index: l.Index, Name: l.Name, MAC: l.MAC, Own: own}, ""
		}
	}
	return floating.Link{}, whyNot
}

// ownFor returns an address of a link for the family of each of ips, if possible from the same subnet. outside has
// those of ips that are in no subnet of the link.
func (v View) ownFor(link int, ips []netip.Addr) (own, outside []netip.Addr) {
	for _, ip := range ips {
		at := slices.IndexFunc(v.own, func(a nl.Addr) bool { return a.Index == link && a.Prefix.Contains(ip) })
		if at < 0 {
			outside = append(outside, ip)
			at = slices.IndexFunc(v.own, func(a nl.Addr) bool {
				return a.Index == link && a.Prefix.Addr().Is6() == ip.Is6()
			})
		}
		if at >= 0 {
			own = append(own, v.own[at].Prefix.Addr())
		}
	}
	return own, outside
}

// reserved reports whether ip is the first address of a subnet, or its broadcast address.
func reserved(p netip.Prefix, ip netip.Addr) bool {
	return p.Contains(ip) && p.Bits() < ip.BitLen()-1 && (ip == p.Masked().Addr() || ip.Is4() && !p.Contains(ip.Next()))
}

// OfFamily returns the address of a list that has the family of ip, or the zero address.
func OfFamily(list []netip.Addr, ip netip.Addr) netip.Addr {
	if at := slices.IndexFunc(list, func(a netip.Addr) bool { return a.Is6() == ip.Is6() }); at >= 0 {
		return list[at]
	}
	return netip.Addr{}
}

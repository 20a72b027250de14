package cni

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/containernetworking/cni/pkg/types"
	current "github.com/containernetworking/cni/pkg/types/100"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// given returns the addresses and default gateways of the sandbox's interface in a result. mac is the MAC address of
// the interface.
func given(res types.Result, ifname string, mac model.MAC) (driver.Given, error) {
	g := driver.Given{MAC: mac}
	r, err := current.GetResult(res)
	if err != nil {
		return g, fmt.Errorf("the result is not understood: %w", err)
	}
	vias := map[bool]netip.Addr{} // true for IPv6: the gateway of the subnet
	for _, ip := range r.IPs {
		if i := ip.Interface; i != nil && (*i < 0 || *i >= len(r.Interfaces) || r.Interfaces[*i].Sandbox == "" || r.Interfaces[*i].Name != ifname) {
			continue // belongs to another interface, for example on the host
		}
		p, ok := prefix(ip.Address)
		if !ok {
			return g, fmt.Errorf("address %v in the result is none", ip.Address)
		}
		g.Addrs = append(g.Addrs, p)
		if via, ok := netip.AddrFromSlice(ip.Gateway); ok && !vias[p.Addr().Is6()].IsValid() {
			vias[p.Addr().Is6()] = via.Unmap()
		}
	}
	seen := map[bool]bool{}
	for _, route := range r.Routes {
		dst, ok := prefix(route.Dst)
		if !ok || dst.Bits() != 0 || seen[dst.Addr().Is6()] {
			continue
		}
		via, ok := netip.AddrFromSlice(route.GW)
		via = via.Unmap()
		if !ok {
			via = vias[dst.Addr().Is6()]
		}
		if via.IsValid() {
			seen[dst.Addr().Is6()] = true
			g.Gateways = append(g.Gateways, via)
		}
	}
	for _, s := range r.DNS.Nameservers {
		if a, err := netip.ParseAddr(s); err == nil {
			g.DNS.Servers = append(g.DNS.Servers, a)
		}
	}
	g.DNS.Search, g.DNS.Options = r.DNS.Search, r.DNS.Options
	if len(g.DNS.Search) == 0 && r.DNS.Domain != "" {
		g.DNS.Search = []string{r.DNS.Domain}
	}
	return g, nil
}

// prefix converts an address. It returns false if n is invalid.
func prefix(n net.IPNet) (netip.Prefix, bool) {
	a, ok := netip.AddrFromSlice(n.IP)
	if !ok {
		return netip.Prefix{}, false
	}
	ones, bits := n.Mask.Size()
	a = a.Unmap()
	if a.Is4() && bits == 128 {
		ones -= 96
	}
	p := netip.PrefixFrom(a, ones)
	return p, p.IsValid()
}

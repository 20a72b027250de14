package kernel

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// maxMTU is the largest MTU of a bridge or a veth (ETH_MAX_MTU).
const maxMTU = 65535

// UnderlayMTU returns the MTU of the host's device with the address vtep, in octets. If vtep is invalid, because the
// host is outside any cluster, it returns the MTU of the device with the default route, or 1500 without such a route.
// It does the same for an address on the loopback device, whose MTU applies to no packet that leaves the host.
func (f *Fabric) UnderlayMTU(vtep netip.Addr) (int, error) {
	if !vtep.IsValid() {
		return f.defaultRouteMTU()
	}
	l, ok, err := linkWithAddr(f.cfg.HostNS, vtep)
	if err != nil {
		return 0, err
	}
	if !ok {
		return 0, fmt.Errorf("no interface of this host has the data path address %s", vtep)
	}
	if l.Name == "lo" {
		return f.defaultRouteMTU()
	}
	return min(l.MTU, maxMTU), nil
}

// UnderlayLink is the name of the device that UnderlayMTU is about; empty: there is none.
func (f *Fabric) UnderlayLink(vtep netip.Addr) string {
	if !vtep.IsValid() {
		var err error
		if vtep, err = ChooseVTEP(f.cfg.HostNS, netip.Addr{}); err != nil {
			return ""
		}
	}
	l, _, err := linkWithAddr(f.cfg.HostNS, vtep)
	if err != nil {
		return ""
	}
	return l.Name
}

func (f *Fabric) defaultRouteMTU() (int, error) {
	const ethernet = 1500 // RFC 894
	addr, err := ChooseVTEP(f.cfg.HostNS, netip.Addr{})
	if err != nil {
		return ethernet, nil
	}
	l, ok, err := linkWithAddr(f.cfg.HostNS, addr)
	if err != nil || !ok || l.Name == "lo" {
		return ethernet, err
	}
	return min(l.MTU, maxMTU), nil
}

// linkWithAddr returns the device with an address in a namespace.
func linkWithAddr(ns string, addr netip.Addr) (nl.Link, bool, error) {
	c, err := nl.Open(ns)
	if err != nil {
		return nl.Link{}, false, err
	}
	defer c.Close()
	return c.LinkWith(addr)
}

// ChooseVTEP returns the address that a host binds for an address that it advertises. This is the advertised address
// if a device has it. Otherwise that is a public address of 1:1 NAT, and the source of the route to it is returned.
// Without an advertised address, it is the source towards other networks. hostNS is the path of the host's namespace.
// An empty path means the caller's.
func ChooseVTEP(hostNS string, advertise netip.Addr) (netip.Addr, error) {
	if advertise.IsValid() && !advertise.IsUnspecified() {
		return localAddr(hostNS, advertise)
	}
	for _, outside := range []string{"198.51.100.1:9", "[2001:db8::1]:9"} {
		if addr, err := sourceTowards(hostNS, outside); err == nil {
			return addr, nil
		}
	}
	return netip.Addr{}, fmt.Errorf("this host has no address for its data path: give it one, or name it with --data-path-addr")
}

func localAddr(hostNS string, advertise netip.Addr) (netip.Addr, error) {
	c, err := nl.Open(hostNS)
	if err != nil {
		return netip.Addr{}, err
	}
	defer c.Close()
	hostAddrs, err := c.Addrs(allDevices)
	if err != nil {
		return netip.Addr{}, err
	}
	isAdvertised := func(p netip.Prefix) bool { return p.Addr() == advertise }
	if advertise.IsLoopback() || advertise.Zone() != "" || slices.ContainsFunc(hostAddrs, isAdvertised) {
		return advertise, nil
	}
	for _, p := range hostAddrs {
		if p.Contains(advertise) { // neighbours would not send it to a NAT gateway
			return netip.Addr{}, fmt.Errorf("%s is not this host's address, which is %s on that network", advertise, p)
		}
	}
	addr, err := sourceTowards(hostNS, netip.AddrPortFrom(advertise, 9).String())
	if err != nil {
		return addr, fmt.Errorf("%s is not this host's address, and no route leads to a NAT gateway with it", advertise)
	}
	return addr, nil
}

// sourceTowards returns the source address for a destination, by a lookup in the routing table. Connecting a UDP
// socket sends no packet.
func sourceTowards(hostNS, outside string) (addr netip.Addr, err error) {
	err = netns.Do(hostNS, func() error {
		c, err := net.Dial("udp", outside)
		if err != nil {
			return err
		}
		defer c.Close()
		addr = c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		return nil
	})
	return addr, err
}

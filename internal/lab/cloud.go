package lab

import (
	"errors"
	"net/netip"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// A node in the cloud has a /32 address and only a default route, so its routes do not show the private network. Its
// gateway translates as for any node behind NAT, and also routes to the private addresses of the other nodes.
//
//	br0 ── eth0 192.0.2.N │ gateway │ inside 10.0.255.254 ── eth0 10.0.0.N/32 │ node

var (
	cloudNetwork = netip.MustParsePrefix("10.0.0.0/16")
	cloudGateway = netip.MustParseAddr("10.0.255.254")
)

// CloudAddr returns the private address of a node in the cloud.
func CloudAddr(node string) netip.Addr {
	i, err := nodeIndex(node)
	if err != nil {
		return netip.Addr{}
	}
	return netip.AddrFrom4([4]byte{10, 0, 0, byte(i)})
}

func (s *supervisor) inCloud(node string) bool {
	home, _ := homeOf(s.Homes, node)
	return s.Cloud && node != Outside && home == ""
}

// routeCloud lets a gateway route between its node and the other gateways, which find each other by proxy ARP.
func (l *links) routeCloud(node netip.Addr) error {
	return errors.Join(
		l.addAddr(insideDevice, netip.PrefixFrom(cloudGateway, 32)),
		l.addRoute(insideDevice, nl.Route{Dst: netip.PrefixFrom(node, 32)}),
		l.addRoute(underlayDevice, nl.Route{Dst: cloudNetwork}),
		l.c.Sysctl("net/ipv4/conf/"+underlayDevice+"/proxy_arp", "1"),
		l.c.Sysctl("net/ipv4/neigh/"+underlayDevice+"/proxy_delay", "0"),
	)
}

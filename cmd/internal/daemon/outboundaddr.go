package daemon

import (
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// An outbound-only node is a worker that needs no open port and no fixed address, such as one behind a NAT router. Only
// nodes on its own LAN use its address. So the user need not choose it: it is the source address of the route to the
// managers.

// ipv6PreferSrcPublic is IPV6_PREFER_SRC_PUBLIC (RFC 5014). A temporary address would change every day.
const ipv6PreferSrcPublic = 2

// routeSourceTo returns the source address of the route to the first manager that is routable, or the zero Addr.
// Connecting a UDP socket sends no packet.
func routeSourceTo(managers []string) netip.Addr {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			// The error is ignored, because an IPv4 socket has no such option.
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, ipv6PreferSrcPublic)
		})
	}}
	for _, manager := range managers {
		conn, err := dialer.Dial("udp", manager)
		if err != nil {
			continue
		}
		source := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		conn.Close()
		if source.IsGlobalUnicast() {
			return source
		}
	}
	return netip.Addr{}
}

// joinAddr returns the address that a joining node advertises. "" leaves the choice to resolveAddresses. fromRoute is
// set if the route has chosen it.
func (c Config) joinAddr(req *pb.JoinClusterRequest) (addr string, fromRoute bool) {
	if !req.GetOutboundOnly() || req.GetAdvertiseAddr() != "" || c.AdvertiseAddr != "" {
		return req.GetAdvertiseAddr(), false
	}
	for _, listen := range []string{req.GetListenAddr(), c.ListenAddr} {
		listenHost, _, err := splitHostPort(listen, defaultPort)
		if err == nil && listenHost.IsValid() && !listenHost.IsUnspecified() {
			return "", false // the node advertises the address that it listens on
		}
	}
	if source := routeSourceTo(req.GetRemotes()); source.IsValid() {
		return source.String(), true
	}
	return "", false
}

// routeSource returns the source of an outbound-only node's route to its managers, or the zero Addr.
func (r record) routeSource(lookUpSource func([]string) netip.Addr) netip.Addr {
	if !r.OutboundOnly {
		return netip.Addr{}
	}
	return lookUpSource(r.Managers)
}

// followRoute returns the record of an outbound-only node with the source address of its route to the managers. An
// address in the daemon's configuration always stays.
func (c Config) followRoute(rec record, host hostAddrs, lookUpSource func([]string) netip.Addr) record {
	oldAdvertise, err := netip.ParseAddrPort(rec.Addresses.Advertise)
	sourceAddr := rec.routeSource(lookUpSource)
	if err != nil || !sourceAddr.IsValid() || c.AdvertiseAddr != "" || c.isConfiguredAddr(oldAdvertise.Addr()) {
		return rec
	}
	// Without FollowsRoute, the address was given at the join. It stays while the host has it, or if it is a public
	// address behind 1:1 NAT. Otherwise the route replaces it, too.
	_, hostHasAddr := host.find(oldAdvertise.Addr())
	behindNAT := rec.Links.Advertise == "" // no interface has ever had the address
	if !rec.FollowsRoute && (hostHasAddr || behindNAT) {
		return rec
	}
	return rec.withAddresses(rec.Addresses.withHost(sourceAddr))
}

package kernel

import (
	"net"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

// WireGuard lets its packets be fragmented, so probes inside the tunnel pass a narrow link that reports its MTU, such
// as PPPoE. Real traffic is slow there, or is lost. So a search also sends one packet outside the tunnel that must not
// be fragmented. The router's ICMP message then tells the kernel the MTU (RFC 1191).

// transportMessage is the type of WireGuard's data packets. The peer silently drops one without a session.
const transportMessage = 4

// outerProbe is the socket of such a packet.
type outerProbe struct {
	conn *net.UDPConn
	v6   bool
}

// probeOuter sends the packet. It returns nil if the peer's endpoint is unknown, or if there is no route to it.
func (p Prober) probeOuter(to pathmtu.Peer) *outerProbe {
	if p.Crypt == "" || p.TunnelPort == 0 || to.OutboundOnly {
		return nil
	}
	o := &outerProbe{v6: to.VTEP.Is6()}
	err := netns.Do(p.HostNS, func() (err error) {
		o.conn, err = net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to.VTEP, p.TunnelPort)))
		return err
	})
	if err != nil {
		return nil
	}
	headers := 20 + 8
	if o.v6 {
		headers = 40 + 8
	}
	if mtu, err := routeMTU(o.conn, o.v6); err == nil && setDiscovery(o.conn, o.v6, unix.IP_PMTUDISC_DO) == nil {
		packet := make([]byte, max(mtu-headers, 1))
		packet[0] = transportMessage
		_, _ = o.conn.Write(packet) // an error is a loss like any other
	}
	return o
}

func (o *outerProbe) close() {
	if o != nil {
		o.conn.Close()
	}
}

// limit returns the lesser of size and the MTU that the kernel knows by now.
func (o *outerProbe) limit(size int) int {
	if o == nil {
		return size
	}
	// The socket may have cached the route before the message arrived, so it connects again.
	fresh, err := o.reconnect()
	if err != nil {
		return size
	}
	return min(size, fresh)
}

func (o *outerProbe) reconnect() (mtu int, err error) {
	to := o.conn.RemoteAddr().(*net.UDPAddr).AddrPort()
	var addr unix.Sockaddr = &unix.SockaddrInet6{Port: int(to.Port()), Addr: to.Addr().As16()}
	if !o.v6 {
		addr = &unix.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()}
	}
	err = option(o.conn, o.v6, func(fd, _, _, _ int) error { return unix.Connect(fd, addr) })
	if err != nil {
		return 0, err
	}
	return routeMTU(o.conn, o.v6)
}

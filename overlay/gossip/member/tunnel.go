package member

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/overlay/outbound"
)

// tunnel carries the gossip from and to outbound-only nodes, with a second pair of sockets.
type tunnel struct {
	routes  atomic.Pointer[map[netip.AddrPort]netip.Addr] // from the listed address to the one inside
	sockets atomic.Pointer[tunnelSockets]
}

type tunnelSockets struct {
	transport
	enter func(func() error) error
}

func (s *tunnelSockets) Close() error { return s.Shutdown() }

var errNoTunnel = errors.New("gossip does not listen in the tunnel yet")

func (p PeerInfo) onlyInTunnel() bool { return p.Tunnel.IsValid() && p.Tunnel == p.GossipAddr.Addr() }

func (p PeerInfo) sendsFrom(a netip.Addr) bool {
	return a == p.GossipAddr.Addr() || p.Tunnel.IsValid() && (a == p.Tunnel || a == outbound.Pinned(p.Tunnel))
}

// routeByTunnel notes the peers that are reached through the tunnel. The caller holds mu.
func (m *Member) routeByTunnel(peers []PeerInfo, first bool) {
	all, routes := false, map[netip.AddrPort]netip.Addr{}
	for _, p := range peers {
		if p.NodeID == m.cfg.NodeID && p.onlyInTunnel() {
			all = true
			if first {
				m.cfg.Advertise = p.GossipAddr
			}
		}
	}
	for _, p := range peers {
		if all || p.onlyInTunnel() {
			routes[p.GossipAddr] = p.Tunnel
		}
	}
	m.tunnel.routes.Store(&routes)
}

// ListenInTunnel opens the sockets for outbound-only nodes. enter must call its argument in the tunnel's namespace.
func (m *Member) ListenInTunnel(enter func(func() error) error) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.list == nil {
		return nil, errNoTunnel
	}
	outer := m.streams.Transport.(*transport)
	s := &tunnelSockets{transport{log: outer.log, packets: outer.packets, streams: outer.streams}, enter}
	err := enter(func() error { return s.listen(netip.AddrPortFrom(netip.IPv4Unspecified(), outer.port())) })
	if err != nil {
		return nil, err
	}
	m.tunnel.sockets.Store(s)
	return s, nil
}

// route returns the address inside the tunnel if a peer is reached there.
func (t *tunnel) route(to netip.AddrPort) (netip.AddrPort, bool) {
	inner, ok := (*t.routes.Load())[to]
	if a := to.Addr(); a.Is4() && (a == outbound.Routed(a) || a == outbound.Pinned(a)) { // it may have been removed
		return to, true
	}
	return netip.AddrPortFrom(inner, to.Port()), ok
}

func (t *tunnel) write(b []byte, to netip.AddrPort) {
	if s := t.sockets.Load(); s != nil {
		_, _ = s.udp.WriteToUDPAddrPort(b, to) // an error is a loss like any other
	}
}

func (t *tunnel) dial(to netip.AddrPort, timeout time.Duration) (c net.Conn, err error) {
	s := t.sockets.Load()
	if s == nil {
		return nil, errNoTunnel
	}
	err = s.enter(func() (err error) { c, err = net.DialTimeout("tcp4", to.String(), timeout); return err })
	return c, err
}

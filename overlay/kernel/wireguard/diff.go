package wireguard

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/outbound"
)

const (
	// keepalive keeps a session with every peer. Turning it on starts a handshake at once.
	keepalive = 25 * time.Second
	// sessionLifetime is the time after a handshake at which WireGuard gives its session up.
	sessionLifetime = 3 * time.Minute
)

// diff returns the changes that turn a device into t, in their order, and adds them to p.
func diff(p *plan.Plan, have *wgtypes.Device, t overlay.Tunnel, private wgtypes.Key, now time.Time) []wgtypes.Config {
	var keysAndRemovals, peerUpdates wgtypes.Config
	if have.PrivateKey != private {
		p.Add("wireguard public-key %s", private.PublicKey())
		keysAndRemovals.PrivateKey = &private
	}
	onSparePort := t.OutboundOnly && outbound.IsSparePort(have.ListenPort)
	if have.ListenPort != int(t.Port) && !onSparePort {
		p.Add("wireguard listen-port %d", t.Port)
		keysAndRemovals.ListenPort = new(int(t.Port))
	}
	unmatched := map[wgtypes.Key]wgtypes.Peer{}
	for _, peer := range have.Peers {
		unmatched[peer.PublicKey] = peer
	}
	pinned, steered := pinnedPeers(have), map[netip.Addr]bool{}
	for _, want := range t.Peers {
		steered[want.Addr] = t.OutboundOnly && want.OutboundOnly
	}
	for _, want := range t.Peers {
		peer, known := unmatched[want.Key]
		delete(unmatched, want.Key)
		endpoint, ips := endpointOf(peer), allowedIPs(t, want, pinned[want.Addr], steered)
		switch {
		case want.OutboundOnly: // WireGuard learns its endpoint, and a new key must not lose that
			endpoint = endpointOf(pinned[want.Addr])
		case keysAndRemovals.ListenPort != nil || now.Sub(peer.LastHandshakeTime) >= sessionLifetime:
			// Only in this case is the endpoint reset. A peer with a live session keeps one that differs,
			// because a router may have translated it, or the host has several addresses.
			endpoint = want.Endpoint
		}
		upToDate := peer.PersistentKeepaliveInterval == keepalive && endpoint == endpointOf(peer) &&
			slices.Equal(ips, addrsOf(peer))
		if known && keysAndRemovals.PrivateKey != nil { // a new key needs a handshake, so turn keepalive off and on
			off := wgtypes.PeerConfig{PublicKey: want.Key, PersistentKeepaliveInterval: new(time.Duration)}
			keysAndRemovals.Peers = append(keysAndRemovals.Peers, off)
		} else if upToDate {
			continue
		}
		p.Add("wireguard peer %s endpoint %s allowed-ips %s", wgtypes.Key(want.Key), want.Endpoint, want.Addr)
		peerUpdates.Peers = append(peerUpdates.Peers, peerConfig(want.Key, endpoint, ips))
	}
	for _, peer := range have.Peers {
		if _, extra := unmatched[peer.PublicKey]; extra {
			p.Remove("wireguard peer %s", peer.PublicKey)
			keysAndRemovals.Peers = append(keysAndRemovals.Peers, wgtypes.PeerConfig{PublicKey: peer.PublicKey, Remove: true})
		}
	}
	// The port has a change of its own, so that removed nodes lose their access even if it is in use.
	port := wgtypes.Config{ListenPort: keysAndRemovals.ListenPort}
	keysAndRemovals.ListenPort = nil
	var out []wgtypes.Config
	for _, c := range []wgtypes.Config{keysAndRemovals, port, peerUpdates} {
		if c.PrivateKey != nil || c.ListenPort != nil || len(c.Peers) > 0 {
			out = append(out, c)
		}
	}
	return out
}

// allowedIPs returns the sorted addresses of a peer. Steer assigns the addresses in steered to peers. So the peer keeps
// those that it has, even with a new key.
func allowedIPs(t overlay.Tunnel, want overlay.TunnelPeer, have wgtypes.Peer, steered map[netip.Addr]bool,
) []netip.Addr {
	out := slices.DeleteFunc(addrsOf(have), func(a netip.Addr) bool { return !steered[a] })
	if !steered[want.Addr] {
		out = append(out, want.Addr)
	}
	if t.OutboundOnly || want.OutboundOnly {
		out = append(out, outbound.Pinned(want.Addr))
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// addrsOf returns the sorted addresses of a peer. The zero address stands for a wider prefix.
func addrsOf(p wgtypes.Peer) []netip.Addr {
	out := make([]netip.Addr, len(p.AllowedIPs))
	for i, ip := range p.AllowedIPs {
		if ones, bits := ip.Mask.Size(); ones == bits {
			out[i], _ = netip.AddrFromSlice(ip.IP.To4())
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

func endpointOf(p wgtypes.Peer) netip.AddrPort {
	at := p.Endpoint.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}

// peerConfig returns the whole configuration of a peer. The endpoint may be zero.
func peerConfig(key wgtypes.Key, endpoint netip.AddrPort, addrs []netip.Addr) wgtypes.PeerConfig {
	c := wgtypes.PeerConfig{
		PublicKey: key, PersistentKeepaliveInterval: new(keepalive), ReplaceAllowedIPs: true,
		AllowedIPs: hostNets(addrs...),
	}
	if endpoint.IsValid() {
		c.Endpoint = net.UDPAddrFromAddrPort(endpoint)
	}
	return c
}

func hostNets(addrs ...netip.Addr) (out []net.IPNet) {
	for _, a := range addrs {
		if a.IsValid() {
			out = append(out, net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(32, 32)})
		}
	}
	return out
}

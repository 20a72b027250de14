package wireguard

import (
	"net"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/swarmnet/swarmnet/internal/plan"
	"github.com/swarmnet/swarmnet/overlay"
)

const (
	// keepalive keeps a session with every peer. Turning it on starts a handshake at once.
	keepalive = 25 * time.Second
	// sessionLife is the time after a handshake at which WireGuard gives its session up.
	sessionLife = 3 * time.Minute
)

// diff returns the changes that turn a device into t, in their order, and adds them to p.
func diff(p *plan.Plan, have *wgtypes.Device, t overlay.Tunnel, private wgtypes.Key, now time.Time) []wgtypes.Config {
	var first, second wgtypes.Config
	if have.PrivateKey != private {
		p.Add("wireguard public-key %s", private.PublicKey())
		first.PrivateKey = &private
	}
	if have.ListenPort != int(t.Port) {
		p.Add("wireguard listen-port %d", t.Port)
		first.ListenPort = new(int(t.Port))
	}
	left := map[wgtypes.Key]wgtypes.Peer{}
	for _, peer := range have.Peers {
		left[peer.PublicKey] = peer
	}
	for _, want := range t.Peers {
		peer, known := left[want.Key]
		delete(left, want.Key)
		if known && first.PrivateKey != nil { // a new key needs a handshake, so turn keepalive off and on
			off := wgtypes.PeerConfig{PublicKey: want.Key, PersistentKeepaliveInterval: new(time.Duration)}
			first.Peers = append(first.Peers, off)
		} else if known && upToDate(peer, want, now) {
			continue
		}
		p.Add("wireguard peer %s endpoint %s allowed-ips %s", wgtypes.Key(want.Key), want.Endpoint, want.Addr)
		second.Peers = append(second.Peers, wgtypes.PeerConfig{
			PublicKey: want.Key, Endpoint: net.UDPAddrFromAddrPort(want.Endpoint),
			PersistentKeepaliveInterval: new(keepalive), ReplaceAllowedIPs: true,
			AllowedIPs: []net.IPNet{{IP: want.Addr.AsSlice(), Mask: net.CIDRMask(32, 32)}},
		})
	}
	for _, peer := range have.Peers {
		if _, extra := left[peer.PublicKey]; extra {
			p.Remove("wireguard peer %s", peer.PublicKey)
			first.Peers = append(first.Peers, wgtypes.PeerConfig{PublicKey: peer.PublicKey, Remove: true})
		}
	}
	// The port has a change of its own, so that removed nodes lose their access even if it is in use.
	port := wgtypes.Config{ListenPort: first.ListenPort}
	first.ListenPort = nil
	var out []wgtypes.Config
	for _, c := range []wgtypes.Config{first, port, second} {
		if c.PrivateKey != nil || c.ListenPort != nil || len(c.Peers) > 0 {
			out = append(out, c)
		}
	}
	return out
}

// upToDate reports whether a peer needs no change. A host with several addresses may send from another than its VTEP.
// WireGuard then replies there, and that endpoint stays while it works.
func upToDate(have wgtypes.Peer, want overlay.TunnelPeer, now time.Time) bool {
	at := have.Endpoint.AddrPort()
	return have.PersistentKeepaliveInterval == keepalive &&
		len(have.AllowedIPs) == 1 && have.AllowedIPs[0].String() == want.Addr.String()+"/32" &&
		at.Port() == want.Endpoint.Port() &&
		(at.Addr().Unmap() == want.Endpoint.Addr() || now.Sub(have.LastHandshakeTime) < sessionLife)
}

package wireguard

import (
	"net/netip"
	"sync"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay/outbound"
)

// configMu is held from reading a device to changing it, so that Steer cannot bring a removed peer back.
var configMu sync.Mutex

// pinnedPeers returns the peers that have a pinned address, by their tunnel address.
func pinnedPeers(d *wgtypes.Device) map[netip.Addr]wgtypes.Peer {
	out := map[netip.Addr]wgtypes.Peer{}
	for _, p := range d.Peers {
		for _, a := range addrsOf(p) {
			if a.IsValid() && a == outbound.Pinned(a) {
				out[outbound.Routed(a)] = p
			}
		}
	}
	return out
}

// Steer reads the paths from and to outbound-only nodes, and applies the changes that decide returns. Ensure leaves
// these alone. c is a connection to d.NS.
func (d Device) Steer(c *nl.Conn, decide func(have outbound.Routes) (changes outbound.Routes)) error {
	configMu.Lock()
	defer configMu.Unlock()
	l, _, err := c.Link(LinkName)
	if err != nil {
		return err
	}
	device, err := d.readConfig(l)
	if err != nil {
		return err
	}
	peers, have := pinnedPeers(device), outbound.NewRoutes()
	have.Port = uint16(device.ListenPort)
	for addr, p := range peers {
		have.Endpoints[addr] = endpointOf(p)
		for _, a := range addrsOf(p) {
			have.Via[a] = addr
		}
	}
	var list []wgtypes.PeerConfig
	changes := decide(have)
	for addr, at := range changes.Endpoints { // only a new peer starts a handshake at once
		key := peers[addr].PublicKey
		list = append(list, wgtypes.PeerConfig{PublicKey: key, Remove: true}, peerConfig(key, at, addrsOf(peers[addr])))
	}
	for addr, via := range changes.Via { // the peer that had the address loses it
		list = append(list, wgtypes.PeerConfig{PublicKey: peers[via].PublicKey, AllowedIPs: hostNets(addr)})
	}
	if list != nil {
		err = d.writeConfig(l, wgtypes.Config{Peers: list})
	}
	if changes.Port != 0 && err == nil { // if another program has it, Ensure restores the cluster's port
		err = d.writeConfig(l, wgtypes.Config{ListenPort: new(int(changes.Port))})
	}
	return err
}

package member

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Settings are the gossip settings from the managers.
type Settings struct {
	ClusterID model.ClusterID
	// ClusterEpoch is Cluster.Epoch. The ids of keys only increase within one such epoch.
	ClusterEpoch uint64
	// Epoch is the epoch of this node (Node.Epoch). If it increases, the node publishes all of its rows again.
	Epoch uint64
	// Keys are the valid keys. The first one encrypts.
	Keys []model.GossipKey
	// Peers are the nodes that may be members. Other nodes are refused, and their rows are dropped. The list may
	// contain this node.
	Peers []PeerInfo
	// Networks are those whose rows the view has, besides the rows of this node. nil keeps the earlier choice,
	// which is all at first.
	Networks []model.NetworkID
}

// PeerInfo is a node that may be a member.
type PeerInfo struct {
	NodeID     model.NodeID
	GossipAddr netip.AddrPort
	PubKey     []byte // Ed25519
	// Tunnel is its address inside the tunnel. If that is also in GossipAddr, all its gossip passes the tunnel.
	Tunnel netip.Addr
	// Manager is set if it may publish the cluster's tables.
	Manager bool
	// Far is set if a slow or metered line lies between the two nodes. Both must agree on it.
	Far bool
	// Since is the time at which the managers last changed its state.
	Since time.Time
}

// Configure applies settings. The member starts with the first settings that have a cluster and a key. If settings
// are invalid, it returns an error and keeps the old ones.
func (m *Member) Configure(s Settings) error {
	if s.ClusterID == "" || len(s.Keys) == 0 {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.speaker != nil && s.ClusterID != m.set.ClusterID {
		return fmt.Errorf("gossip: this member is of cluster %s: one of cluster %s must be recreated", m.set.ClusterID, s.ClusterID)
	}
	if keys := s.keySet(); !reflect.DeepEqual(keys, m.set.keySet()) { // otherwise keys from a peer stay
		if err := m.useKeys(keys); err != nil {
			return err
		}
		if len(keys.Keys) > 1 {
			m.awaitNextStep(keys, otherKeysFor, fetchPause)
		}
	}
	first := m.speaker == nil
	m.set = s
	m.routeByTunnel(s.Peers, first)
	if first {
		m.speaker = m.newSpeaker(s.ClusterID)
		for k, v := range m.earlyRows {
			if err := m.speaker.Put(k, v); err != nil {
				m.log.Error("gossip cannot publish a row", "err", err)
			}
		}
		m.earlyRows = nil
		close(m.ready)
	}
	m.followFar(s.Peers)
	m.speaker.SetManagers(managersOf(s.Peers))
	// Do not signal a change for equal settings. The caller may call Configure after each change of the view, and
	// would otherwise wake itself.
	if first || !m.hasPeers(s.Peers) {
		m.setPeers(s.Peers)
		wake.Up(m.contact)
		m.invalidateNodes()
	}
	if s.Networks != nil {
		m.speaker.Follow(s.Networks)
	}
	m.speaker.Restart(gossip.Version{Epoch: s.Epoch, Start: m.start})
	m.sendAndTick(m.speaker.Publish())
	m.signalRows()
	return nil
}

func managersOf(peers []PeerInfo) map[model.NodeID]bool {
	managers := map[model.NodeID]bool{}
	for _, p := range peers {
		if p.Manager {
			managers[p.NodeID] = true
		}
	}
	return managers
}

// hasPeers reports whether the list of nodes is the current one. The caller holds mu.
func (m *Member) hasPeers(peers []PeerInfo) bool {
	others := 0
	for _, p := range peers {
		if p.NodeID == m.cfg.NodeID {
			continue
		}
		if old, ok := m.peers[p.NodeID]; !ok || old.GossipAddr != p.GossipAddr || !bytes.Equal(old.PubKey, p.PubKey) {
			return false
		}
		others++
	}
	return others == len(m.peers)
}

// setPeers replaces the list of nodes. The caller holds mu.
func (m *Member) setPeers(peers []PeerInfo) {
	old := m.peers
	m.peers = make(map[model.NodeID]PeerInfo, len(peers))
	keys := make(map[model.NodeID]ed25519.PublicKey, len(peers)+1)
	added := false
	for _, p := range peers {
		if p.NodeID != m.cfg.NodeID {
			m.peers[p.NodeID] = p
			keys[p.NodeID] = ed25519.PublicKey(p.PubKey)
			if _, known := old[p.NodeID]; !known {
				m.listedSince[p.NodeID], added = time.Now(), true
				m.speaker.SetPeer(p.NodeID, m.alive(p.NodeID))
				if n := m.seen[p.NodeID]; n == nil || !n.member {
					m.noteAbsent(p.NodeID)
				}
			}
		}
	}
	for id := range old {
		if _, stays := m.peers[id]; !stays {
			delete(m.listedSince, id)
			delete(m.absent, id)
			m.speaker.SetPeer(id, false)
		}
	}
	if added {
		time.AfterFunc(contactTimeout, m.refreshNodes)
	}
	keys[m.cfg.NodeID] = m.cfg.Key.Public().(ed25519.PublicKey)
	m.speaker.SetOwners(keys)
}

// refreshNodes invalidates the liveness of the nodes because time has passed.
func (m *Member) refreshNodes() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.invalidateNodes()
}

// configureKeys updates ring to keys, with the first one for encryption. Keys that stay can decrypt at any time.
// Old keys are removed while they are last, because memberlist would move later ones under its readers.
func configureKeys(ring *memberlist.Keyring, keys []model.GossipKey) (*memberlist.Keyring, error) {
	for _, k := range keys {
		if err := memberlist.ValidateKey(k.Key); err != nil {
			return nil, fmt.Errorf("gossip: key %d: %w", k.ID, err)
		}
	}
	if ring == nil {
		var all [][]byte
		for _, k := range keys {
			all = append(all, k.Key)
		}
		return memberlist.NewKeyring(all, keys[0].Key)
	}
	errs := []error{ring.AddKey(keys[0].Key), ring.UseKey(keys[0].Key)}
	for _, old := range slices.Backward(slices.Clone(ring.GetKeys())) {
		if !slices.ContainsFunc(keys, func(k model.GossipKey) bool { return bytes.Equal(k.Key, old) }) {
			errs = append(errs, ring.RemoveKey(old))
		}
	}
	for _, k := range keys[1:] {
		errs = append(errs, ring.AddKey(k.Key))
	}
	return ring, errors.Join(errs...)
}

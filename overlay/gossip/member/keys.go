package member

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"maps"
	mathrand "math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/model"
)

// A node that reaches no manager misses the replacement of the keys. If it cannot decrypt a peer's message, it fetches
// that peer's keys over TLS on the gossip port. Each side must prove an Ed25519 key that the other has from the
// managers. A node never passes fetched keys on, because its list of peers is older and may contain a removed node.

const (
	fetchesAtOnce   = 4
	fetchPause      = time.Second // between two requests to one peer
	fetchTimeout    = 2 * time.Second
	otherKeysFor    = 3 * time.Second // a little more than a step of the managers
	longestAskPause = 30 * time.Second
	maxKeySet       = 4 << 10 // octets
	keysProtocol    = "swarmnet-keys/1"
)

// keySet has the keys of a node. The first one encrypts. Its JSON form is the answer to a request for keys.
type keySet struct {
	ClusterEpoch uint64
	Keys         []model.GossipKey
}

func (s Settings) keySet() keySet { return keySet{s.ClusterEpoch, s.Keys} }

func (k keySet) newerThan(old keySet) bool {
	if len(k.Keys) == 0 {
		return false
	}
	order := cmp.Or(cmp.Compare(k.ClusterEpoch, old.ClusterEpoch), cmp.Compare(k.Keys[0].ID, old.Keys[0].ID))
	lastStep := len(k.Keys) == 1 && len(old.Keys) == 2 && old.Keys[1].ID < old.Keys[0].ID
	return order > 0 || order == 0 && lastStep
}

// useKeys replaces the keys of memberlist. The caller holds mu.
func (m *Member) useKeys(k keySet) error {
	ring, err := configureKeys(m.keyring, k.Keys)
	if err != nil {
		return err
	}
	if m.keyring != nil {
		m.log.Info("gossip keys changed", "current", k.Keys[0].ID, "accepted", len(k.Keys))
		m.keysChanged = time.Now()
	}
	m.keyring, m.keys = ring, k
	return nil
}

// noteUnreadable passes the sender to fetchKeys if a line of memberlist's log reports an unknown key. memberlist has no
// callback for that.
func (m *Member) noteUnreadable(line string) {
	_, sender, found := strings.Cut(line, "no installed keys could decrypt the message from=")
	if !found {
		return
	}
	if from, err := netip.ParseAddrPort(sender); err == nil {
		select {
		case m.unreadable <- from.Addr().Unmap():
		default:
		}
	}
}

// awaitNextStep asks peers for their keys after a pause, unless the keys have changed by then. A node that loses its
// manager amid a replacement can read all messages, but soon no peer can read its own.
func (m *Member) awaitNextStep(keys keySet, pause, nextPause time.Duration) {
	time.AfterFunc(pause, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.list == nil || !reflect.DeepEqual(m.keys, keys) {
			return
		}
		for _, p := range m.peersToAsk() {
			select {
			case m.unreadable <- p.GossipAddr.Addr():
			default:
			}
		}
		m.awaitNextStep(keys, nextPause, min(2*nextPause, longestAskPause))
	})
}

// peersToAsk returns a few random peers, of those that are alive if there are any. One is not enough, because it may
// lack a manager too. The caller holds mu.
func (m *Member) peersToAsk() []PeerInfo {
	all := slices.Collect(maps.Values(m.peers))
	peers := slices.DeleteFunc(slices.Clone(all), func(p PeerInfo) bool { return !m.alive(p.NodeID) })
	if len(peers) == 0 {
		peers = all
	}
	mathrand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	return peers[:min(len(peers), fetchesAtOnce)]
}

// fetchKeys asks the peers that send unreadable messages for their keys, until ctx ends.
func (m *Member) fetchKeys(ctx context.Context) error {
	var fetches errgroup.Group
	fetches.SetLimit(fetchesAtOnce)
	asked := map[netip.Addr]time.Time{}
	for {
		select {
		case <-ctx.Done():
			return fetches.Wait()
		case from := <-m.unreadable:
			if time.Since(asked[from]) < fetchPause {
				continue
			}
			m.mu.Lock()
			p, ok := m.findPeer(func(p PeerInfo) bool { return p.sendsFrom(from) })
			m.mu.Unlock()
			fetch := func() error {
				if err := m.fetchKeysFrom(p.GossipAddr); err != nil {
					m.log.Debug("gossip keys not fetched", "peer", p.NodeID, "err", err)
				}
				return nil
			}
			if ok && fetches.TryGo(fetch) {
				asked[from] = time.Now()
			}
		}
	}
}

// fetchKeysFrom uses the keys of the peer at an address if they are newer.
func (m *Member) fetchKeysFrom(addr netip.AddrPort) error {
	cfg, err := m.keysTLS()
	if err != nil {
		return err
	}
	raw, err := m.streams.DialTimeout(addr.String(), fetchTimeout)
	if err != nil {
		return err
	}
	defer raw.Close()
	if err := raw.SetDeadline(time.Now().Add(fetchTimeout)); err != nil {
		return err
	}
	conn := tls.Client(raw, cfg)
	var keys keySet
	if err := json.NewDecoder(io.LimitReader(conn, maxKeySet)).Decode(&keys); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p, ok := m.peerOf(conn.ConnectionState())
	if !ok {
		return errors.New("the answer is from no node that the managers named")
	}
	if !keys.newerThan(m.keys) {
		return nil
	}
	m.log.Info("gossip takes newer keys from a peer, because no manager has sent them", "peer", p.NodeID)
	time.AfterFunc(otherKeysFor, func() { m.dropOtherKeys(keys) })
	return m.useKeys(keys)
}

// dropOtherKeys keeps only the first key of a fetched set, if that set is still in use. The node would not notice
// further steps of the managers while it can read all messages.
func (m *Member) dropOtherKeys(fetched keySet) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !reflect.DeepEqual(m.keys, fetched) || reflect.DeepEqual(m.keys, m.set.keySet()) {
		return
	}
	fetched.Keys = fetched.Keys[:1]
	if err := m.useKeys(fetched); err != nil {
		m.log.Error("gossip cannot drop its older keys", "err", err)
	}
}

// serveKeys sends the keys from the managers to a peer.
func (m *Member) serveKeys(raw net.Conn) {
	cfg, err := m.keysTLS()
	if err != nil {
		return
	}
	conn := tls.Server(raw, cfg)
	if conn.Handshake() != nil {
		return
	}
	m.mu.Lock() // peers and keys must be from the same settings
	p, ok := m.peerOf(conn.ConnectionState())
	keys := m.set.keySet()
	m.mu.Unlock()
	if !ok {
		return
	}
	if err := json.NewEncoder(conn).Encode(keys); err != nil {
		m.log.Debug("gossip keys not sent", "to", p.NodeID, "err", err)
	}
}

// keysTLS returns the configuration for both sides. Certificates only carry the Ed25519 keys, which peerOf checks.
func (m *Member) keysTLS() (*tls.Config, error) {
	var empty x509.Certificate
	der, err := x509.CreateCertificate(rand.Reader, &empty, &empty, m.cfg.Key.Public(), m.cfg.Key)
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{keysProtocol},
		Certificates:           []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: m.cfg.Key}},
		CurvePreferences:       []tls.CurveID{tls.X25519}, // each flight fits into one small packet; see maxPacket
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true,
		SessionTicketsDisabled: true,
	}, err
}

// peerOf returns the peer that has proved its key in a handshake. The caller holds mu.
func (m *Member) peerOf(s tls.ConnectionState) (PeerInfo, bool) {
	key := s.PeerCertificates[0].PublicKey
	return m.findPeer(func(p PeerInfo) bool { return ed25519.PublicKey(p.PubKey).Equal(key) })
}

// findPeer returns a peer that matches. The caller holds mu.
func (m *Member) findPeer(match func(PeerInfo) bool) (PeerInfo, bool) {
	for _, p := range m.peers {
		if match(p) {
			return p, true
		}
	}
	return PeerInfo{}, false
}

package ca

import (
	"crypto/rand"
	"time"

	"github.com/swarmnet/swarmnet"
)

// NewCluster returns the object of a new cluster with its id, authority, join tokens and first gossip key.
func NewCluster(spec swarmnet.ClusterSpec, now time.Time) (swarmnet.Cluster, error) {
	id := swarmnet.ClusterID(swarmnet.NewID())
	root, err := NewRoot(id, now)
	if err != nil {
		return swarmnet.Cluster{}, err
	}
	key := make([]byte, 32)
	rand.Read(key) // never fails: crypto/rand ends the process instead
	return swarmnet.Cluster{
		ID: id, Spec: spec, CA: root, Epoch: 1,
		Meta:       swarmnet.Meta{CreatedAt: now, UpdatedAt: now},
		Tokens:     []swarmnet.JoinToken{NewJoinToken(swarmnet.RoleWorker), NewJoinToken(swarmnet.RoleManager)},
		GossipKeys: []swarmnet.GossipKey{{ID: 1, Key: key}}, GossipKeyCreated: now,
	}, nil
}

// FirstManager returns the identity and the node object of the first manager of a new cluster. Its certificate names the
// hostname and addrs.
func FirstManager(c swarmnet.Cluster, hostname string, a swarmnet.Availability, now time.Time, addrs ...string) (*Identity, swarmnet.Node, error) {
	root, err := OpenRoot(c.CA)
	if err != nil {
		return nil, swarmnet.Node{}, err
	}
	key, err := newKey()
	if err != nil {
		return nil, swarmnet.Node{}, err
	}
	csr, err := request(key)
	if err != nil {
		return nil, swarmnet.Node{}, err
	}
	node, err := NodeIDOf(csr)
	if err != nil {
		return nil, swarmnet.Node{}, err
	}
	cert, serial, err := root.Sign(csr, Subject{Cluster: c.ID, Node: node, Kind: KindManager}, Lifetime(c.Spec), now, append(addrs, hostname)...)
	if err != nil {
		return nil, swarmnet.Node{}, err
	}
	id, err := newIdentity(key, cert, c.CA.RootCert)
	if err != nil {
		return nil, swarmnet.Node{}, err
	}
	if err := id.SetUnlockKey(c.UnlockKey()); err != nil {
		return nil, swarmnet.Node{}, err
	}
	return id, swarmnet.Node{
		ID: node, Meta: swarmnet.Meta{CreatedAt: now, UpdatedAt: now},
		Spec:        swarmnet.NodeSpec{Role: swarmnet.RoleManager, Availability: a},
		Description: swarmnet.NodeDescription{Hostname: hostname},
		Role:        swarmnet.RoleManager, CertSerial: serial, RootStage: c.CA.Stage,
	}, nil
}

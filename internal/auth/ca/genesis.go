package ca

import (
	"crypto/rand"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// NewCluster returns the object of a new cluster with its id, authority, join tokens and first gossip key.
func NewCluster(spec model.ClusterSpec, now time.Time) (model.Cluster, error) {
	id := model.ClusterID(model.NewID())
	root, err := NewRoot(id, now)
	if err != nil {
		return model.Cluster{}, err
	}
	key := make([]byte, 32)
	rand.Read(key) // never fails: crypto/rand ends the process instead
	return model.Cluster{
		ID: id, Spec: spec, CA: root, Epoch: 1,
		Meta:       model.Meta{CreatedAt: now, UpdatedAt: now},
		Tokens:     []model.JoinToken{NewJoinToken(model.RoleWorker), NewJoinToken(model.RoleManager)},
		GossipKeys: []model.GossipKey{{ID: 1, Key: key}}, GossipKeyCreated: now,
	}, nil
}

// FirstManager returns the identity and the node object of the first manager of a new cluster. Its certificate names the
// hostname and addrs.
func FirstManager(c model.Cluster, hostname string, a model.Availability, now time.Time, addrs ...string) (*Identity, model.Node, error) {
	root, err := OpenRoot(c.CA)
	if err != nil {
		return nil, model.Node{}, err
	}
	key, err := newKey()
	if err != nil {
		return nil, model.Node{}, err
	}
	csr, err := request(key)
	if err != nil {
		return nil, model.Node{}, err
	}
	node, err := NodeIDOf(csr)
	if err != nil {
		return nil, model.Node{}, err
	}
	cert, serial, err := root.Sign(csr, Subject{Cluster: c.ID, Node: node, Kind: KindManager}, Lifetime(c.Spec), now, append(addrs, hostname)...)
	if err != nil {
		return nil, model.Node{}, err
	}
	id, err := newIdentity(key, cert, c.CA.RootCert)
	if err != nil {
		return nil, model.Node{}, err
	}
	if err := id.SetUnlockKey(c.UnlockKey()); err != nil {
		return nil, model.Node{}, err
	}
	return id, model.Node{
		ID: node, Meta: model.Meta{CreatedAt: now, UpdatedAt: now},
		Spec:        model.NodeSpec{Role: model.RoleManager, Availability: a},
		Description: model.NodeDescription{Hostname: hostname},
		Role:        model.RoleManager, CertSerial: serial, RootStage: c.CA.Stage,
	}, nil
}

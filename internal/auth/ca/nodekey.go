package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"

	"github.com/swarmnet/swarmnet/internal/util/sealed"
)

const pemLockedKey = "SWARMNET LOCKED KEY"

// nodeKey is the key of an identity. It is immutable.
type nodeKey struct {
	public   *ecdsa.PublicKey
	private  *ecdsa.PrivateKey // nil while the node is locked
	delegate *ecdsa.PrivateKey // only while the node is locked
	// agent and manager seal the data of these parts. Both are derived from private. A locked node only has agent.
	agent, manager sealed.Key

	locked    *lockedKey // nil: the key file is not sealed
	unlockKey string     // opens locked; empty while the node is locked
}

// lockedKey is the content of the key file with autolock. Its other fields let a locked node go on as a worker.
type lockedKey struct {
	Sealed       []byte // the node's key (PEM), sealed with the unlock key
	Request      []byte // certificate request for the node's key
	DelegateKey  []byte // PEM
	DelegateCert []byte // DER
	AgentKey     []byte
}

func newNodeKey(private *ecdsa.PrivateKey) (nodeKey, error) {
	secret, err := private.Bytes()
	return nodeKey{
		public: &private.PublicKey, private: private,
		agent: sealed.Derive(secret, "agent"), manager: sealed.Derive(secret, "manager"),
	}, err
}

// parseNodeKey reads a key file of either form.
func parseNodeKey(b []byte) (nodeKey, error) {
	if block, _ := pem.Decode(b); block != nil && block.Type == pemLockedKey {
		return parseLockedKey(block.Bytes)
	}
	private, err := parseKey(b)
	if err != nil {
		return nodeKey{}, err
	}
	return newNodeKey(private)
}

func parseLockedKey(b []byte) (nodeKey, error) {
	var l lockedKey
	if err := json.Unmarshal(b, &l); err != nil {
		return nodeKey{}, err
	}
	req, err := x509.ParseCertificateRequest(l.Request)
	if err != nil {
		return nodeKey{}, err
	}
	public, ok := req.PublicKey.(*ecdsa.PublicKey)
	if !ok || len(l.AgentKey) != len(sealed.Key{}) {
		return nodeKey{}, errors.New("it has keys of an unknown kind")
	}
	delegate, err := parseKey(l.DelegateKey)
	return nodeKey{public: public, delegate: delegate, agent: sealed.Key(l.AgentKey), locked: &l}, err
}

// encode returns the content of the key file.
func (k nodeKey) encode() ([]byte, error) {
	if k.locked == nil {
		return encodeKey(k.private)
	}
	b, err := json.Marshal(k.locked)
	return pem.EncodeToMemory(&pem.Block{Type: pemLockedKey, Bytes: b}), err
}

func keySeal(unlockKey string) sealed.Key { return sealed.Derive([]byte(unlockKey), "node key") }

// sealedWith returns the key with another unlock key, or without one. The node must not be locked.
func (k nodeKey) sealedWith(unlockKey string) (nodeKey, error) {
	k.locked, k.unlockKey = nil, unlockKey
	if unlockKey == "" {
		return k, nil
	}
	delegate, cert, err := newDelegate(k.private)
	if err != nil {
		return nodeKey{}, err
	}
	plain, keyErr := encodeKey(k.private)
	delegatePEM, delegateErr := encodeKey(delegate)
	csr, requestErr := request(k.private)
	k.locked = &lockedKey{
		Sealed: keySeal(unlockKey).Seal(nil, plain), Request: csr,
		DelegateKey: delegatePEM, DelegateCert: cert, AgentKey: k.agent[:],
	}
	return k, errors.Join(keyErr, delegateErr, requestErr)
}

// opened returns the key of a locked node with its private part.
func (k nodeKey) opened(unlockKey string) (nodeKey, error) {
	plain, err := keySeal(unlockKey).Open(k.locked.Sealed)
	if err != nil {
		return nodeKey{}, ErrWrongUnlockKey
	}
	out, err := parseNodeKey(plain)
	if err != nil || !out.is(k.public) {
		return nodeKey{}, errors.New("the key file is damaged: the sealed key is not this node's")
	}
	out.locked, out.unlockKey = k.locked, unlockKey
	return out, nil
}

func (k nodeKey) is(public crypto.PublicKey) bool { return k.public.Equal(public) }

// request returns a certificate request for the key.
func (k nodeKey) request() ([]byte, error) {
	if k.private == nil {
		return k.locked.Request, nil
	}
	return request(k.private)
}

// certificate returns the credentials for handshakes, from the node's chain without a key.
func (k nodeKey) certificate(chain tls.Certificate) tls.Certificate {
	if k.private == nil {
		certs := append([][]byte{k.locked.DelegateCert}, chain.Certificate...)
		return tls.Certificate{Certificate: certs, PrivateKey: k.delegate}
	}
	chain.PrivateKey = k.private
	return chain
}

package ca

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A locked manager cannot use its node's key, but its agent needs a session. So the node's key signs a certificate for
// a second key, the delegate, which stays readable on the disk. The node puts that certificate in front of its own.
// Managers give such a caller the rights of a worker. Nobody accepts it as a server, because the root has not signed
// it.

const delegateUnit = "swarmnet-delegate"

// newDelegate returns a new key and its certificate (DER). The dates are unused: those of the node's certificate count.
func newDelegate(node *ecdsa.PrivateKey) (*ecdsa.PrivateKey, []byte, error) {
	key, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{OrganizationalUnit: []string{delegateUnit}},
		NotBefore: time.Unix(0, 0), NotAfter: time.Unix(0, 0),
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), node)
	return key, cert, err
}

func isDelegate(c *x509.Certificate) bool {
	return slices.Contains(c.Subject.OrganizationalUnit, delegateUnit)
}

// delegateClient returns the caller of a connection whose first certificate is a delegate's.
func (m *material) delegateClient(s tls.ConnectionState) (Peer, error) {
	delegate, rest := s.PeerCertificates[0], s.PeerCertificates[1:]
	if len(rest) == 0 || isDelegate(rest[0]) {
		return Peer{}, errors.New("the node's certificate does not follow that of its delegate")
	}
	s.PeerCertificates = rest
	p, err := m.client(s)
	if err != nil {
		return Peer{}, err
	}
	if !p.IsNode() {
		return Peer{}, errors.New("only a node can have a delegate")
	}
	err = rest[0].CheckSignature(delegate.SignatureAlgorithm, delegate.RawTBSCertificate, delegate.Signature)
	if err != nil {
		return Peer{}, fmt.Errorf("node %s has not signed its delegate: %w", p.Node, err)
	}
	p.Kind = KindWorker
	return p, nil
}

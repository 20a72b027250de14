package ca

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A certificate may expire while its node is switched off. So the signature and the expiry are checked separately. A
// node with an expired certificate is still identified by its key. It may renew the certificate, and managers may
// connect to each other. A certificate from a root that was replaced counts as expired.
//
// The start of a certificate's validity is not checked. Only the cluster's managers sign certificates, and never for a
// later start. If the start is in the future, one of the two clocks is wrong.

// verify checks that the root has signed a certificate for a use. It ignores the current time.
func verify(leaf, root *x509.Certificate, use x509.ExtKeyUsage, serverName string) error {
	timeless := *leaf
	timeless.NotBefore, timeless.NotAfter = root.NotBefore, root.NotAfter
	pool := x509.NewCertPool()
	pool.AddCert(root)
	_, err := timeless.Verify(x509.VerifyOptions{
		Roots: pool, CurrentTime: root.NotBefore, KeyUsages: []x509.ExtKeyUsage{use}, DNSName: serverName,
	})
	return err
}

// peerOf returns the holder of a certificate. The certificate must have passed verify.
func peerOf(leaf *x509.Certificate, now time.Time) (Peer, error) {
	s, err := subjectOf(leaf)
	if err != nil {
		return Peer{}, err
	}
	p := Peer{Subject: s, Serial: leaf.SerialNumber.Text(16), Issued: leaf.NotBefore.Add(clockSkew), Until: leaf.NotAfter}
	if p.IsNode() && nodeIDOfKey(leaf.RawSubjectPublicKeyInfo) != s.Node {
		return Peer{}, fmt.Errorf("the certificate's key is not that of node %s", s.Node)
	}
	if now.After(leaf.NotAfter) {
		p.Expired = leaf.NotAfter
	}
	return p, nil
}

// clock returns the time for checking certificates. If the host's clock is not set, that is the signing of the node's
// own certificate. Otherwise the certificate proves nothing, because its signer's clock may have been ahead.
func (m *material) clock() time.Time {
	if now := time.Now(); !unset(now, m.root) {
		return now
	}
	return m.leaf.NotBefore.Add(clockSkew)
}

// unset reports whether a clock shows a time before the root was made, like 1970 on a host that has just started.
func unset(now time.Time, root *x509.Certificate) bool { return now.Before(earliest(root)) }

func latest(t time.Time, others ...time.Time) time.Time {
	for _, o := range others {
		if o.After(t) {
			t = o
		}
	}
	return t
}

// client returns the caller of a connection to this node's server. Without a certificate, its kind is KindNone.
func (m *material) client(s tls.ConnectionState) (Peer, error) {
	if len(s.PeerCertificates) == 0 {
		return Peer{}, nil
	}
	if isDelegate(s.PeerCertificates[0]) {
		return m.delegateClient(s)
	}
	return m.identify(s.PeerCertificates, x509.ExtKeyUsageClientAuth, "")
}

// server checks the server's certificate of a connection from this node. It accepts an expired certificate from the
// managers for which spare returns true. If spare is nil, it accepts none.
func (m *material) server(s tls.ConnectionState, spare func(model.NodeID) bool) error {
	if len(s.PeerCertificates) == 0 {
		return errors.New("the manager shows no certificate")
	}
	p, err := m.identify(s.PeerCertificates, x509.ExtKeyUsageServerAuth, ServerName(m.subject.Cluster))
	if err != nil {
		return err
	}
	if !p.Expired.IsZero() && (spare == nil || !spare(p.Node)) {
		if p.Retired {
			return errRetiredManager
		}
		return fmt.Errorf("the manager's certificate ran out at %s: the manager renews it by itself when the managers have a quorum", p.Expired.UTC().Format(time.RFC3339))
	}
	return nil
}

package ca

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

const (
	keyFile  = "node.key"
	certFile = "node.crt"
	rootFile = "root.crt"
)

// ErrNoIdentity is the error of Load if the directory has no identity, because the node is in no cluster.
var ErrNoIdentity = errors.New("the node has no identity: it is in no cluster")

// Identity has a node's key, its certificate and the root certificate that it trusts. It is safe for concurrent use.
// After a renewal, every TLS configuration from this identity uses the new certificate from the next handshake on.
type Identity struct {
	mu       sync.Mutex // held during renewals
	dir      string     // directory of the files; empty: not saved
	now      atomic.Pointer[material]
	changed  chan struct{} // receives after a renewal
	accepted sync.Map      // the keys are of type *accepted
}

// material is one version of an identity. A renewal replaces it.
type material struct {
	trust
	key     nodeKey
	leaf    *x509.Certificate
	certPEM []byte // as the manager has sent it
	subject Subject
	pool    *x509.CertPool
	tls     tls.Certificate

	outdated  atomic.Bool   // see Identity.Outdated
	newerRoot chan struct{} // shared by all versions
}

func newMaterial(key nodeKey, certPEM, rootPEM []byte) (*material, error) {
	leaf, err := parseCert(certPEM)
	if err != nil {
		return nil, fmt.Errorf("the node's certificate cannot be read: %w", err)
	}
	t, err := parseTrust(certPEM, rootPEM)
	if err != nil {
		return nil, fmt.Errorf("the root certificate cannot be read: %w", err)
	}
	if err := leaf.CheckSignatureFrom(t.root); err != nil {
		return nil, fmt.Errorf("the node's certificate is not signed by the cluster's root: %w", err)
	}
	if !key.is(leaf.PublicKey) {
		return nil, errors.New("the node's certificate is for another key")
	}
	subject, err := subjectOf(leaf)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, root := range t.valid() {
		pool.AddCert(root)
	}
	// The chain includes the root, because joining nodes only know its digest.
	chain := append([][]byte{leaf.Raw, t.root.Raw}, CrossCerts(t.authority)...)
	return &material{
		trust: t, key: key, leaf: leaf, certPEM: certPEM, subject: subject, pool: pool,
		tls: key.certificate(tls.Certificate{Certificate: chain, Leaf: leaf}),
	}, nil
}

func subjectOf(leaf *x509.Certificate) (Subject, error) {
	s := leaf.Subject
	if len(s.Organization) != 1 || len(s.OrganizationalUnit) != 1 || s.CommonName == "" {
		return Subject{}, errors.New("the certificate does not say who its holder is")
	}
	kind := kindOfUnit(s.OrganizationalUnit[0])
	if kind == KindNone {
		return Subject{}, fmt.Errorf("the certificate has the unknown role %q", s.OrganizationalUnit[0])
	}
	return Subject{
		Cluster: model.ClusterID(s.Organization[0]), Node: model.NodeID(s.CommonName), Kind: kind,
		Record: s.SerialNumber,
	}, nil
}

func newIdentity(private *ecdsa.PrivateKey, certPEM, rootPEM []byte) (*Identity, error) {
	key, err := newNodeKey(private)
	if err != nil {
		return nil, err
	}
	return identityOf(key, certPEM, rootPEM)
}

func identityOf(key nodeKey, certPEM, rootPEM []byte) (*Identity, error) {
	m, err := newMaterial(key, certPEM, rootPEM)
	if err != nil {
		return nil, err
	}
	m.newerRoot = make(chan struct{}, 1)
	id := &Identity{changed: make(chan struct{}, 1)}
	id.now.Store(m)
	return id, nil
}

// Load reads the identity that Save has written. If there is none, it returns ErrNoIdentity. With autolock, the
// identity is locked: see Unlock.
func Load(dir string) (*Identity, error) {
	certPEM, err := os.ReadFile(filepath.Join(dir, certFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoIdentity
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the node's certificate: %w", err)
	}
	keyPEM, err := os.ReadFile(filepath.Join(dir, keyFile))
	if err != nil {
		return nil, fmt.Errorf("cannot read the node's key: %w", err)
	}
	rootPEM, err := os.ReadFile(filepath.Join(dir, rootFile))
	if err != nil {
		return nil, fmt.Errorf("cannot read the root certificate: %w", err)
	}
	key, err := parseNodeKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", filepath.Join(dir, keyFile), err)
	}
	id, err := identityOf(key, certPEM, rootPEM)
	if err != nil {
		return nil, fmt.Errorf("the identity in %s is damaged: %w", dir, err)
	}
	id.dir = dir
	return id, nil
}

// Save writes the identity to dir. Later renewals are written there, too. The certificate is written last, because an
// identity without one counts as missing.
func (id *Identity) Save(dir string) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	m := id.now.Load()
	keyPEM, err := m.key.encode()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("cannot keep the identity: %w", err)
	}
	for _, f := range []struct {
		name string
		data []byte
		mode fs.FileMode
	}{{keyFile, keyPEM, 0o600}, {rootFile, m.authority.RootCert, 0o644}, {certFile, m.certPEM, 0o644}} {
		if err := replaceFile(filepath.Join(dir, f.name), f.data, f.mode); err != nil {
			return fmt.Errorf("cannot keep the identity: %w", err)
		}
	}
	id.dir = dir
	return nil
}

// Forget removes the identity's files. It is called when the node leaves its cluster.
func Forget(dir string) error {
	var errs []error
	for _, name := range []string{certFile, keyFile, rootFile} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (id *Identity) NodeID() model.NodeID       { return id.now.Load().subject.Node }
func (id *Identity) ClusterID() model.ClusterID { return id.now.Load().subject.Cluster }

// Role returns the role in the current certificate.
func (id *Identity) Role() model.Role {
	if id.now.Load().subject.Kind == KindManager {
		return model.RoleManager
	}
	return model.RoleWorker
}

// Serial returns the serial number of the current certificate, in hex.
func (id *Identity) Serial() string { return id.now.Load().leaf.SerialNumber.Text(16) }

// Issued returns the time at which the current certificate was signed.
func (id *Identity) Issued() time.Time { return id.now.Load().leaf.NotBefore.Add(clockSkew) }

// Expiry returns the end of the current certificate's validity.
func (id *Identity) Expiry() time.Time { return id.now.Load().leaf.NotAfter }

// RenewAt returns the time for the next renewal, which is after half the lifetime of the current certificate.
func (id *Identity) RenewAt() time.Time {
	start := id.Issued()
	return start.Add(id.Expiry().Sub(start) / 2)
}

// Expired reports whether the current certificate has expired. The node can then only renew it.
func (id *Identity) Expired() bool {
	m := id.now.Load()
	return m.clock().After(m.leaf.NotAfter)
}

// RenewIn returns the delay until the next renewal. now is the wall clock, which may be wrong. since is the time since
// the last renewal by the monotonic clock. It is negative if this process has not renewed the certificate.
func (id *Identity) RenewIn(now time.Time, since time.Duration) time.Duration {
	leaf := id.now.Load().leaf
	quarter := leaf.NotAfter.Sub(id.Issued()) / 4
	wait, least := id.RenewAt().Sub(now), min(quarter, time.Minute)
	switch {
	case !now.Before(leaf.NotBefore):
	case unset(now, id.now.Load().root): // it is unknown whether the certificate has expired: renew it once to be sure
		wait, least = 0, quarter
	case id.Role() == model.RoleManager: // it signs by its own clock, so one renewal is enough
		wait = 0
	default: // the signer's clock may have been ahead, and be right by now
		wait, least = 0, min(quarter, clockSkew)
	}
	if since >= 0 {
		wait = max(wait, least-since)
	}
	return max(wait, 0)
}

// RootValidity returns the times at which the root certificate becomes valid and expires.
func (id *Identity) RootValidity() (start, expiry time.Time) {
	info, _ := Describe(id.RootCert()) // it was parsed before
	return info.NotBefore, info.NotAfter
}

// RootCert returns the trusted root certificate, PEM.
func (id *Identity) RootCert() []byte { return id.now.Load().authority.RootCert }

// RootDigest returns the digest of the trusted root certificate, as in join tokens.
func (id *Identity) RootDigest() string { return Digest(id.now.Load().root.Raw) }

// Changed returns a channel that receives after each renewal. It supports one reader.
func (id *Identity) Changed() <-chan struct{} { return id.changed }

// Install replaces the certificate (PEM) and saves the new one. That must have the same key, node and cluster.
// It also replaces the roots, so the certificate must come from an authenticated manager.
func (id *Identity) Install(certPEM []byte) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	old := id.now.Load()
	m, err := newMaterial(old.key, certPEM, old.authority.RootCert)
	if err != nil {
		return err
	}
	if m.subject.Node != old.subject.Node || m.subject.Cluster != old.subject.Cluster {
		return fmt.Errorf("the new certificate is for node %s of cluster %s, not for this one", m.subject.Node, m.subject.Cluster)
	}
	if id.dir != "" {
		if err := m.saveRenewed(id.dir); err != nil {
			return fmt.Errorf("cannot keep the new certificate: %w", err)
		}
	}
	m.newerRoot = old.newerRoot
	id.now.Store(m)
	wake.Up(id.changed)
	return nil
}

// saveRenewed writes the certificate with its roots. rootFile then only serves older versions and other programs.
func (m *material) saveRenewed(dir string) error {
	if err := replaceFile(filepath.Join(dir, certFile), m.certPEM, 0o644); err != nil {
		return err
	}
	path := filepath.Join(dir, rootFile)
	if b, err := os.ReadFile(path); err == nil && bytes.Equal(b, m.authority.RootCert) {
		return nil
	}
	return replaceFile(path, m.authority.RootCert, 0o644)
}

// Request returns a request for a new certificate. The answer is for Install.
func (id *Identity) Request() ([]byte, error) { return id.now.Load().key.request() }

// request returns a certificate request for the key.
func request(key *ecdsa.PrivateKey) ([]byte, error) {
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, fmt.Errorf("cannot make a certificate request: %w", err)
	}
	return csr, nil
}

// replaceFile replaces a file atomically. After a crash, it has either the old or the new content.
func replaceFile(path string, data []byte, mode fs.FileMode) error {
	return atomicfile.Write(path, data, mode, atomicfile.SyncAndDir)
}

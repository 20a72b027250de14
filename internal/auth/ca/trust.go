package ca

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// pemAuthority is the type of the PEM block behind a node's certificate. It has the authority without its key. So one
// atomic write replaces both the certificate and the roots. Older versions and other programs ignore the block.
const pemAuthority = "SWARMNET AUTHORITY"

// trust has the roots that an identity knows.
type trust struct {
	authority model.CA // without the key
	root      *x509.Certificate
	former    []*x509.Certificate // oldest first
}

func encodeAuthority(c model.CA) ([]byte, error) {
	c.RootKey = nil
	b, err := proto.Marshal(wire.CAToProto(c))
	return pem.EncodeToMemory(&pem.Block{Type: pemAuthority, Bytes: b}), err
}

// parseTrust returns the roots that follow a certificate. If there are none, it returns the one in rootPEM.
func parseTrust(certPEM, rootPEM []byte) (t trust, err error) {
	t.authority.RootCert = rootPEM
	_, rest := pem.Decode(certPEM)
	if block, _ := pem.Decode(rest); block != nil && block.Type == pemAuthority {
		var m pb.CertificateAuthority
		if err := proto.Unmarshal(block.Bytes, &m); err != nil {
			return trust{}, err
		}
		t.authority = wire.CAFromProto(&m)
	}
	for _, f := range t.authority.Former {
		cert, err := x509.ParseCertificate(f.Cert)
		if err != nil {
			return trust{}, err
		}
		t.former = append(t.former, cert)
	}
	t.root, err = parseCert(t.authority.RootCert)
	return t, err
}

// valid returns the valid roots: two during a rotation, and else one.
func (t trust) valid() []*x509.Certificate {
	if t.authority.Rotating() && len(t.former) > 0 {
		return []*x509.Certificate{t.root, t.former[len(t.former)-1]}
	}
	return []*x509.Certificate{t.root}
}

// identify returns the holder of a chain from a TLS handshake. The chain has the holder's certificate, its root and the
// cross certificates, in this order.
func (m *material) identify(chain []*x509.Certificate, use x509.ExtKeyUsage, serverName string) (Peer, error) {
	leaf, retired := chain[0], false
	var signer *x509.Certificate
	signed := func(root *x509.Certificate) bool {
		signer = root
		return verify(leaf, root, use, serverName) == nil
	}
	switch {
	case slices.ContainsFunc(m.valid(), signed):
	case slices.ContainsFunc(m.former, signed):
		retired = true
	case len(chain) > 2 && m.leadsTo(chain[1], chain[2:]) && signed(chain[1]):
		if !m.outdated.Swap(true) {
			wake.Up(m.newerRoot)
		}
	default:
		return Peer{}, verify(leaf, m.root, use, serverName)
	}
	p, err := peerOf(leaf, m.clock())
	if err != nil {
		return Peer{}, err
	}
	if p.Cluster != m.subject.Cluster { // several clusters may have the same external root
		return Peer{}, fmt.Errorf("the certificate is for another cluster, %q", p.Cluster)
	}
	p.Root = Digest(signer.Raw)
	if retired { // anybody may have that root's key, so the certificate's times mean nothing
		p.Retired, p.Expired, p.Issued = true, m.clock(), earliest(m.root)
	}
	return p, nil
}

// leadsTo reports whether cross certificates show that root has replaced this identity's root.
func (m *material) leadsTo(root *x509.Certificate, cross []*x509.Certificate) bool {
	last := followCross(m.subject.Cluster, m.root, cross)
	return last != m.root && last.Subject.CommonName == Digest(root.Raw)
}

var errRetiredManager = errors.New("the manager's certificate is from a root that was replaced: " +
	"the manager has missed a rotation, or was restored from an older backup")

// RootStage returns the CA.Stage of the current certificate.
func (id *Identity) RootStage() uint32 { return id.now.Load().authority.Stage }

// Outdated reports whether another node has proved a newer root since the last renewal.
func (id *Identity) Outdated() bool { return id.now.Load().outdated.Load() }

// NewerRoot returns a channel that receives when Outdated becomes true. It supports one reader.
func (id *Identity) NewerRoot() <-chan struct{} { return id.now.Load().newerRoot }

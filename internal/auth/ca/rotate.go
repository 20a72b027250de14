package ca

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// maxFormer is the number of former roots that are kept. Each adds a cross certificate to the nodes' handshakes.
	maxFormer = 32
	// crossUnit is the OU of cross certificates. It tells them from other certificates that an external root has signed.
	crossUnit = "swarmnet-next-root"
)

// Rotate returns the authority with which a rotation begins. Without certPEM and keyPEM, it makes a new root. The
// current key signs a cross certificate for the new one, and is not needed afterwards.
func Rotate(c model.Cluster, certPEM, keyPEM []byte, now time.Time) (model.CA, error) {
	old, err := OpenRoot(c.CA)
	if err != nil {
		return model.CA{}, err
	}
	var next model.CA
	if len(certPEM)+len(keyPEM) > 0 {
		next, err = External(certPEM, keyPEM, now)
	} else {
		next, err = NewRoot(c.ID, latest(now, earliest(old.cert)))
	}
	if err != nil {
		return model.CA{}, err
	}
	if next.Digest == c.CA.Digest {
		return model.CA{}, errors.New("this CA certificate is the cluster's root already")
	}
	root, err := parseCert(next.RootCert)
	if err != nil {
		return model.CA{}, err
	}
	// A former key has cross-signed its successors, so they would become valid again with it.
	for _, f := range c.CA.Former {
		if was, err := x509.ParseCertificate(f.Cert); err == nil && sameKey(was, root) && !sameKey(old.cert, root) {
			return model.CA{}, errors.New("an earlier rotation has replaced this CA key: use a new key")
		}
	}
	cross, err := old.crossSign(c.ID, root)
	if err != nil {
		return model.CA{}, fmt.Errorf("cannot cross-sign the new root: %w", err)
	}
	former := append(slices.Clone(c.CA.Former), model.FormerRoot{Cert: old.cert.Raw, Cross: cross})
	next.Stage, next.Former = c.CA.Stage+1, former[max(0, len(former)-maxFormer):]
	return next, nil
}

// Retired reports whether a rotation has made the root with this digest invalid.
func Retired(c model.CA, digest string) bool {
	has := func(f model.FormerRoot) bool { return Digest(f.Cert) == digest }
	if digest == c.Digest || !slices.ContainsFunc(c.Former, has) {
		return false
	}
	return !c.Rotating() || !has(c.Former[len(c.Former)-1])
}

func sameKey(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

// crossSign returns a certificate (DER) that names next as the successor of this root in one cluster. It is no CA
// certificate: most roots forbid those by their path length, and an external root must give no rights elsewhere.
func (r *Root) crossSign(cluster model.ClusterID, next *x509.Certificate) ([]byte, error) {
	return x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject: pkix.Name{
			CommonName: Digest(next.Raw), OrganizationalUnit: []string{crossUnit},
			Organization: []string{string(cluster)},
		},
		NotBefore: next.NotBefore, NotAfter: next.NotAfter,
		KeyUsage:              x509.KeyUsageContentCommitment, // not for TLS
		BasicConstraintsValid: true,
	}, r.cert, next.PublicKey, r.key)
}

// CrossCerts returns the cross certificates of an authority (DER), oldest first.
func CrossCerts(c model.CA) (out [][]byte) {
	for _, f := range c.Former {
		out = append(out, f.Cross)
	}
	return out
}

// followCross returns the last cross certificate that descends from root, or root if there is none.
func followCross(cluster model.ClusterID, root *x509.Certificate, cross []*x509.Certificate) *x509.Certificate {
	last := root
	for _, c := range cross[:min(len(cross), maxFormer)] {
		if slices.Equal(c.Subject.OrganizationalUnit, []string{crossUnit}) &&
			slices.Equal(c.Subject.Organization, []string{string(cluster)}) &&
			last.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil {
			last = c
		}
	}
	return last
}

// ReissueCaller returns the certificate of an RPC's caller (PEM), signed by another authority. Its serial number, key
// and validity stay the same. It returns nil if the caller has no certificate.
func ReissueCaller(ctx context.Context, c model.CA) ([]byte, error) {
	var info AuthInfo
	if p, ok := peer.FromContext(ctx); ok {
		info, _ = p.AuthInfo.(AuthInfo)
	}
	if len(info.State.PeerCertificates) == 0 {
		return nil, nil
	}
	root, err := OpenRoot(c)
	if err != nil {
		return nil, err
	}
	leaf := *info.State.PeerCertificates[0]
	leaf.SignatureAlgorithm, leaf.AuthorityKeyId = x509.UnknownSignatureAlgorithm, nil
	der, err := x509.CreateCertificate(rand.Reader, &leaf, root.cert, leaf.PublicKey, root.key)
	return encodeCert(der), err
}

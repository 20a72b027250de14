package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	rootName     = "swarmnet-ca"
	rootLifetime = 20 * 365 * 24 * time.Hour
	// clockSkew is the time by which a node's clock may be behind the signer's.
	clockSkew = 10 * time.Minute

	pemCertificate = "CERTIFICATE"
	pemKey         = "PRIVATE KEY"
)

// Root signs the certificates of one cluster.
type Root struct {
	cert      *x509.Certificate
	key       crypto.Signer
	authority []byte // see pemAuthority
}

// NewRoot creates the authority of a new cluster.
func NewRoot(cluster model.ClusterID, now time.Time) (model.CA, error) {
	key, err := newKey()
	if err != nil {
		return model.CA{}, err
	}
	serial, err := newSerial()
	if err != nil {
		return model.CA{}, err
	}
	// TLS programs look up issuers by name, so each root of a cluster has its own.
	name := pkix.Name{CommonName: rootName, Organization: []string{string(cluster)}, SerialNumber: serial.Text(16)}
	template := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               name,
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.Add(rootLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return model.CA{}, fmt.Errorf("cannot make the root certificate: %w", err)
	}
	keyPEM, err := encodeKey(key)
	if err != nil {
		return model.CA{}, err
	}
	return model.CA{RootCert: encodeCert(der), RootKey: keyPEM, Digest: Digest(der)}, nil
}

// OpenRoot reads the authority from the cluster's state.
func OpenRoot(c model.CA) (*Root, error) {
	cert, err := parseCert(c.RootCert)
	if err != nil {
		return nil, fmt.Errorf("the root certificate cannot be read: %w", err)
	}
	key, err := parseSigner(c.RootKey)
	if err != nil {
		return nil, fmt.Errorf("the root key cannot be read: %w", err)
	}
	authority, err := encodeAuthority(c)
	return &Root{cert: cert, key: key, authority: authority}, err
}

// ownRoot reports whether NewRoot has made a certificate.
func ownRoot(c *x509.Certificate) bool {
	return c.Subject.CommonName == rootName && c.NotAfter.Sub(c.NotBefore) == rootLifetime+clockSkew
}

// earliest returns the time at which a root was made.
func earliest(root *x509.Certificate) time.Time {
	if ownRoot(root) {
		return root.NotBefore.Add(clockSkew)
	}
	return root.NotBefore
}

// Subject identifies the holder of a certificate.
type Subject struct {
	Cluster model.ClusterID
	Node    model.NodeID // an admin's name on admin certificates
	Kind    Kind
	Record  string // id of the model.AdminCert; empty for nodes and for unlisted admin certificates
}

// Sign returns a certificate (PEM) for a certificate request (PKCS #10, DER), and its serial number in hex. It only
// uses the key of the request: the signer decides on all names. hosts are the IP addresses and host names of a manager.
// The certificate is never older than the root, because the clock of a host that has just started may show 1970.
func (r *Root) Sign(csr []byte, s Subject, lifetime time.Duration, now time.Time, hosts ...string) (cert []byte, serial string, err error) {
	now = latest(now, earliest(r.cert))
	req, err := x509.ParseCertificateRequest(csr)
	if err != nil {
		return nil, "", fmt.Errorf("the certificate request cannot be read: %w", err)
	}
	if err := req.CheckSignature(); err != nil {
		return nil, "", fmt.Errorf("the certificate request is not signed by its own key: %w", err)
	}
	if k, ok := req.PublicKey.(*ecdsa.PublicKey); !ok || k.Curve != elliptic.P256() {
		return nil, "", errors.New("the certificate request's key is not ECDSA P-256")
	}
	n, err := newSerial()
	if err != nil {
		return nil, "", err
	}
	template := &x509.Certificate{
		SerialNumber: n,
		Subject: pkix.Name{
			CommonName: string(s.Node), OrganizationalUnit: []string{s.Kind.unit()}, Organization: []string{string(s.Cluster)},
			SerialNumber: s.Record,
		},
		NotBefore:   now.Add(-clockSkew),
		NotAfter:    now.Add(lifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if s.Kind == KindManager {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		template.DNSNames = []string{ServerName(s.Cluster)}
		addHosts(template, hosts)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, r.cert, req.PublicKey, r.key)
	if err != nil {
		return nil, "", fmt.Errorf("cannot sign the certificate: %w", err)
	}
	cert = encodeCert(der)
	if s.Kind == KindWorker || s.Kind == KindManager {
		cert = append(cert, r.authority...)
	}
	return cert, n.Text(16), nil
}

// Validity returns the time and the lifetime for Sign, if the holder's present certificate was signed at issued. If
// that is in the future, either clock may be the wrong one, so the new certificate is valid by both.
func (r *Root) Validity(now, issued time.Time, lifetime time.Duration) (time.Time, time.Duration) {
	later := latest(now, issued)
	if unset(now, r.cert) {
		return later, lifetime
	}
	return now, later.Add(lifetime).Sub(now)
}

// Lifetime returns the validity of a new node certificate.
func Lifetime(spec model.ClusterSpec) time.Duration {
	if spec.CertExpiry <= 0 {
		return model.DefaultClusterSpec().CertExpiry
	}
	return spec.CertExpiry
}

// ServerName returns the DNS name that is in the certificates of all managers of a cluster.
func ServerName(c model.ClusterID) string { return "manager." + string(c) + ".swarmnet" }

// NodeIDOf returns the node's id for a certificate request. It depends only on the key, so a repeated request gets the
// same id.
func NodeIDOf(csr []byte) (model.NodeID, error) {
	req, err := x509.ParseCertificateRequest(csr)
	if err != nil {
		return "", fmt.Errorf("the certificate request cannot be read: %w", err)
	}
	return nodeIDOfKey(req.RawSubjectPublicKeyInfo), nil
}

// nodeIDOfKey derives a node's id from its public key (DER). So the list of members also determines their keys.
func nodeIDOfKey(spki []byte) model.NodeID {
	return model.NodeID(model.DeriveID("node", string(spki)))
}

func newKey() (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("cannot make a key: %w", err)
	}
	return key, nil
}

func newSerial() (*big.Int, error) {
	n, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, fmt.Errorf("cannot draw a serial number: %w", err)
	}
	return n.Add(n, big.NewInt(1)), nil
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: pemCertificate, Bytes: der})
}

func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("cannot encode a key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemKey, Bytes: der}), nil
}

// parseCert parses the first certificate of a PEM text.
func parseCert(b []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(b)
	if block == nil || block.Type != pemCertificate {
		return nil, errors.New("it holds no PEM certificate")
	}
	return x509.ParseCertificate(block.Bytes)
}

func parseKey(b []byte) (*ecdsa.PrivateKey, error) {
	block, _ := pem.Decode(b)
	if block == nil || block.Type != pemKey {
		return nil, errors.New("it holds no PEM private key")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	k, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, errors.New("it is not an ECDSA key")
	}
	return k, nil
}

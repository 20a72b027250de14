package manager

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A TLS client that only knows the root certificate reaches managers by their addresses and host names.
func TestCertificateNamesTheManager(t *testing.T) {
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	for _, m := range []*running{m1, m2} { // their addresses were not known when they got their first certificates
		if err := m.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	cluster, _ := m1.View().Cluster()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cluster.CA.RootCert)
	for _, c := range []struct {
		m    *running
		name string
		ok   bool
	}{{m1, "", true}, {m1, "m1", true}, {m2, "", true}, {m2, "m2", true}, {m2, "localhost", true}, {m2, "m1", false}, {m1, "192.0.2.9", false}} {
		conn, err := tls.Dial("tcp", c.m.Addr().String(), &tls.Config{RootCAs: roots, ServerName: c.name, NextProtos: []string{"h2"}})
		if err == nil {
			conn.Close()
		}
		if (err == nil) != c.ok {
			t.Errorf("%s as %q: %v", c.m.Addr(), c.name, err)
		}
	}
}

// The signer chooses the names: a node gets none that it only asks for, and none of another manager.
func TestCertificateRequestWithForeignNames(t *testing.T) {
	m := initCluster(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		DNSNames: []string{"wanted.example"}, IPAddresses: []net.IP{net.ParseIP("198.51.100.7")},
	}, key)
	if err != nil {
		t.Fatal(err)
	}
	names := func(role model.Role, hostname string) *x509.Certificate {
		c, err := m.CAServer().Join(t.Context(), &pb.JoinRequest{Token: m.token(t, role), Csr: csr, Hostname: hostname, FeatureLevel: 99})
		if err != nil {
			t.Fatal(err)
		}
		block, _ := pem.Decode(c.GetCert())
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		return cert
	}
	for _, hostname := range []string{"M1", "198.51.100.7", "*.example", "ünicode", ""} {
		cert := names(model.RoleManager, hostname)
		for _, h := range append([]string{"m1", "wanted.example", "198.51.100.7", "a.example"}, hostname) {
			if cert.VerifyHostname(h) == nil {
				t.Errorf("a node that calls itself %q has a certificate for %q", hostname, h)
			}
		}
	}
	if cert := names(model.RoleWorker, "w1"); len(cert.DNSNames)+len(cert.IPAddresses) > 0 {
		t.Errorf("a worker's certificate has the names %v %v", cert.DNSNames, cert.IPAddresses)
	}
}

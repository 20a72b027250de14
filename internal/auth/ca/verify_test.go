package ca

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/model"
)

// sign signs a certificate for an identity, with any subject and lifetime.
func sign(t *testing.T, c model.Cluster, id *Identity, s Subject, lifetime time.Duration, now time.Time) *Identity {
	t.Helper()
	root, err := OpenRoot(c.CA)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := id.Request()
	if err != nil {
		t.Fatal(err)
	}
	cert, _, err := root.Sign(csr, s, lifetime, now)
	if err != nil {
		t.Fatal(err)
	}
	out, err := identityOf(id.now.Load().key, cert, c.CA.RootCert)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestExpiredServer shows that only managers that know the node as a member accept the expired certificate of a
// manager.
func TestExpiredServer(t *testing.T) {
	c, id := newCluster(t)
	old := sign(t, c, id, id.now.Load().subject, -time.Minute, time.Now())
	addr := serve(t, old, &authority{cluster: c, role: model.RoleManager})
	for _, tc := range []struct {
		name  string
		spare func(model.NodeID) bool
		want  string
	}{
		{"anybody", nil, "ran out"},
		{"a manager that does not know it", func(model.NodeID) bool { return false }, "ran out"},
		{"a manager that knows it", func(n model.NodeID) bool { return n == id.NodeID() }, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			conn, err := grpc.NewClient(addr, id.MemberDialOptions(tc.spare)...)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			err = Renew(t.Context(), conn, sign(t, c, id, id.now.Load().subject, time.Hour, time.Now()))
			if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
				t.Fatalf("got %v, want %q", err, tc.want)
			}
		})
	}
}

// TestCertificateOfAnotherNode shows that a certificate must name the node whose key it contains.
func TestCertificateOfAnotherNode(t *testing.T) {
	c, id := newCluster(t)
	_, other := newCluster(t)
	posing := sign(t, c, other, id.now.Load().subject, time.Hour, time.Now())
	if _, err := peerOf(posing.now.Load().leaf, time.Now()); err == nil || !strings.Contains(err.Error(), "is not that of node") {
		t.Fatalf("got %v", err)
	}
}

func TestOddRolesAreRefused(t *testing.T) {
	for _, unit := range []string{"swarmnet-boss", "", "swarmnet-Manager"} {
		leaf := &x509.Certificate{Subject: pkix.Name{CommonName: "n1", Organization: []string{"c1"}, OrganizationalUnit: []string{unit}}}
		if p, err := peerOf(leaf, time.Now()); err == nil {
			t.Errorf("the role %q counts as %s", unit, p.Kind)
		}
	}
}

// TestClocks signs and verifies certificates with clocks that differ.
func TestClocks(t *testing.T) {
	c, id := newCluster(t)
	now := time.Now()
	subject := id.now.Load().subject
	for _, tc := range []struct {
		name           string
		signer, reader time.Time
		expired        bool
	}{
		{"the same", now, now, false},
		{"the signer is an hour ahead", now.Add(time.Hour), now, false},
		{"the signer is an hour behind", now.Add(-time.Hour), now, false},
		{"the signer is at 1970", time.Unix(0, 0), now, false},
		{"the reader is at 1970", now, time.Unix(0, 0), false},
		{"long after", now, now.Add(100 * 24 * time.Hour), true},
	} {
		leaf := sign(t, c, id, subject, Lifetime(c.Spec), tc.signer).now.Load().leaf
		if err := verify(leaf, id.now.Load().root, x509.ExtKeyUsageServerAuth, ServerName(c.ID)); err != nil {
			t.Errorf("%s: %v", tc.name, err)
		}
		p, err := peerOf(leaf, tc.reader)
		if err != nil || !p.Expired.IsZero() != tc.expired {
			t.Errorf("%s: expired at %v, %v", tc.name, p.Expired, err)
		}
	}
}

func TestRenewIn(t *testing.T) {
	c, id := newCluster(t)
	start := time.Now()
	day := 24 * time.Hour
	for _, tc := range []struct {
		name        string
		life, age   time.Duration // of the certificate, by the wall clock
		since, want time.Duration
	}{
		{"new", 90 * day, 0, -1, 45 * day},
		{"at half its life", 90 * day, 45 * day, 45 * day, 0},
		{"long after its end", 90 * day, 900 * day, -1, 0},
		{"due again at once", 90 * day, 900 * day, 10 * time.Second, 50 * time.Second},
		{"a minute's life, due again at once", time.Minute, day, 10 * time.Second, 5 * time.Second},
		{"the clock is at 1970", 90 * day, -20000 * day, -1, 0},
		{"the clock is still at 1970", 90 * day, -20000 * day, day, 90*day/4 - day},
	} {
		one := sign(t, c, id, id.now.Load().subject, tc.life, start)
		got := one.RenewIn(one.Issued().Add(tc.age), tc.since)
		if got.Round(time.Second) != tc.want.Round(time.Second) {
			t.Errorf("%s: in %v, want %v", tc.name, got, tc.want)
		}
	}
}

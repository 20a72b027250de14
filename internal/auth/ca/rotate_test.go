package ca

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// rotated returns a cluster after a complete rotation.
func rotated(t *testing.T, c model.Cluster, cert, key []byte) model.Cluster {
	t.Helper()
	var err error
	if c.CA, err = Rotate(c, cert, key, time.Now()); err != nil {
		t.Fatal(err)
	}
	c.CA.Stage++
	return c
}

func managerOf(t *testing.T, c model.Cluster) *Identity {
	t.Helper()
	id, _, err := FirstManager(c, "m", model.AvailabilityActive, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// judge returns what a manager of one cluster makes of a manager of another, both as a client and as a server.
func judge(t *testing.T, by, of model.Cluster) string {
	t.Helper()
	var s tls.ConnectionState
	for _, der := range managerOf(t, of).now.Load().tls.Certificate {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		s.PeerCertificates = append(s.PeerCertificates, c)
	}
	id := managerOf(t, by)
	p, asClient := id.now.Load().client(s)
	switch asServer := id.now.Load().server(s, nil); {
	case asClient != nil && asServer != nil:
		return "refused"
	case p.Retired && !p.Expired.IsZero() && errors.Is(asServer, errRetiredManager):
		return "retired"
	case asClient != nil || asServer != nil || p.Retired:
		t.Fatalf("as a client: %+v, %v; as a server: %v", p, asClient, asServer)
	case id.Outdated():
		return "newer"
	}
	return "valid"
}

func TestWhichRootsAreTrusted(t *testing.T) {
	first, _ := newCluster(t)
	second := rotated(t, first, nil, nil)
	midway, last, twin := second, second, first
	midway.CA.Stage--
	for range maxFormer - 1 {
		last = rotated(t, last, nil, nil)
	}
	twin.ID = model.ClusterID(model.NewID())
	twinsNext := rotated(t, twin, nil, nil)
	twinsNext.ID = first.ID
	borrowed := rotated(t, first, nil, nil)
	borrowed.CA.Former = second.CA.Former
	for name, tc := range map[string]struct {
		by, of model.Cluster
		want   string
	}{
		"the same root":                    {second, second, "valid"},
		"the old root during a rotation":   {midway, first, "valid"},
		"the old root afterwards":          {second, first, "retired"},
		"the oldest root":                  {last, first, "retired"},
		"the next root":                    {first, second, "newer"},
		"the last root":                    {first, last, "newer"},
		"the last root, from the middle":   {midway, last, "newer"},
		"one rotation too many":            {first, rotated(t, last, nil, nil), "refused"},
		"another successor of the old key": {second, rotated(t, first, nil, nil), "refused"},
		"another root's cross certificate": {first, borrowed, "refused"},
		"another cluster with this root":   {first, twin, "refused"},
		"that cluster's next root":         {first, twinsNext, "refused"},
	} {
		if got := judge(t, tc.by, tc.of); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
		if err := verifyEpochOf(t, tc.by, tc.of); (err == nil) != (tc.want == "valid" || tc.want == "newer") {
			t.Errorf("%s: its epoch: %v", name, err)
		}
	}
}

func verifyEpochOf(t *testing.T, by, of model.Cluster) error {
	t.Helper()
	signature, err := SignEpoch(of)
	if err != nil {
		t.Fatal(err)
	}
	return managerOf(t, by).VerifyEpoch(of.Epoch, signature, CrossCerts(of.CA)...)
}

func TestNewRootSurvivesCrashBetweenFiles(t *testing.T) {
	c, id := newCluster(t)
	next, dir := rotated(t, c, nil, nil), t.TempDir()
	cert := sign(t, next, id, id.now.Load().subject, time.Hour, time.Now()).now.Load().certPEM
	err := errors.Join(id.Save(dir), id.Install(cert), os.WriteFile(filepath.Join(dir, rootFile), c.CA.RootCert, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	if id, err = Load(dir); err != nil || id.RootDigest() != next.CA.Digest || id.RootStage() != 2 {
		t.Fatalf("the new root was not loaded: %v", err)
	}
	if id.now.Load().authority.RootKey != nil {
		t.Error("a node has the root key")
	}
}

package ca

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// opensslFiles makes authorities with openssl, and returns a function that joins their files.
func opensslFiles(t *testing.T) func(names string) []byte {
	testenv.NeedsPrograms(t, "openssl")
	cmd := exec.Command("sh", "-ec", `
		printf '[req]\ndistinguished_name=dn\n[dn]\n' >cnf
		cert() { n=$1; shift; openssl req -config cnf -x509 -nodes -subj /CN=$n -keyout $n.key -out $n "$@"; }
		ca() { cert "$@" -addext basicConstraints=critical,CA:TRUE; }
		ec='-newkey ec -pkeyopt ec_paramgen_curve:P-384'
		ca rsa -newkey rsa:2048 -days 10; ca weak -newkey rsa:1024; ca ed -newkey ed25519
		ca mid $ec -CA rsa -CAkey rsa.key; ca sibling $ec -CA rsa -CAkey rsa.key
		ca renewed -key mid.key -days 90
		openssl ecparam -genkey -name prime256v1 -out sec1; ca p256 -key sec1
		cert leaf $ec
		ca named $ec -addext 'nameConstraints=permitted;DNS:example.org'
		ca server $ec -addext extendedKeyUsage=serverAuth
		ca nosign $ec -addext keyUsage=digitalSignature
		openssl rsa -in rsa.key -traditional -out pkcs1
		openssl rsa -in rsa.key -traditional -aes128 -passout pass:secret -out locked1
		openssl pkey -in rsa.key -aes128 -passout pass:secret -out locked8
		openssl x509 -in mid -text | sed 's/^/  /; s/$/\r/' >odd
		openssl x509 -in mid -outform der -out der
		head -c -1 mid >unended; head -n 4 rsa >cut`)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return func(names string) (text []byte) {
		for name := range strings.FieldsSeq(names) {
			b, err := os.ReadFile(filepath.Join(cmd.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			text = append(text, b...)
		}
		return text
	}
}

func TestExternalRoots(t *testing.T) {
	files := opensslFiles(t)
	own, _ := newCluster(t)
	for _, tc := range [][3]string{ // certificate, key, stored certificates
		{"rsa", "rsa.key", "rsa"}, {"rsa", "pkcs1", "rsa"}, {"ed", "ed.key", "ed"}, {"p256", "sec1", "p256"},
		{"odd", "mid.key", "mid"}, {"rsa ed mid rsa", "mid.key", "mid rsa"}, {"unended rsa", "mid.key", "mid rsa"},
		{"mid.key mid", "mid.key mid", "mid"}, {"mid renewed", "mid.key", "renewed"},
	} {
		c := rotated(t, own, files(tc[0]), files(tc[1]))
		if string(c.CA.RootCert) != string(files(tc[2])) {
			t.Errorf("%q: stored are\n%s", tc, c.CA.RootCert)
		}
		if judge(t, c, c) != "valid" || judge(t, own, rotated(t, c, nil, nil)) != "newer" {
			t.Errorf("%q: its certificates are not accepted", tc)
		}
		if err := verifyEpochOf(t, own, c); err != nil {
			t.Errorf("%q: %v", tc, err)
		}
		if issued := managerOf(t, c).Issued(); issued.After(time.Now()) {
			t.Errorf("%q: a certificate is issued in the future, at %v", tc, issued)
		}
	}

	mid := rotated(t, rotated(t, own, files("ed"), files("ed.key")), files("mid rsa"), files("mid.key"))
	refuses := func(cert, key, want string, now time.Time) {
		if _, err := Rotate(mid, files(cert), files(key), now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s with %s: %v, want %q", cert, key, err, want)
		}
	}
	for _, tc := range [][3]string{
		{"rsa", "ed.key", "does not belong"}, {"rsa.key", "rsa", "no PEM certificate"}, {"rsa", "", "no PEM private"},
		{"der", "mid.key", "no PEM certificate"}, {"cut sibling", "sibling.key", "block 1 is cut short"},
		{"rsa", "locked1", "encrypted"}, {"rsa", "locked8", "encrypted"}, {"rsa", "rsa.key ed.key", "2 keys"},
		{"weak", "weak.key", "1024 bits"}, {"leaf", "leaf.key", "CA:TRUE"}, {"named", "named.key", "name constraints"},
		{"server", "server.key", "servers and clients"}, {"nosign", "nosign.key", "keyCertSign"},
		{"mid", "mid.key", "already"}, {"ed", "ed.key", "earlier rotation"},
	} {
		refuses(tc[0], tc[1], tc[2], time.Now())
	}
	refuses("rsa", "rsa.key", "expired at", time.Now().AddDate(1, 0, 0))
	refuses("rsa", "rsa.key", "not valid before", time.Now().Add(-time.Hour))

	if got := judge(t, mid, rotated(t, mid, files("renewed"), files("mid.key"))); got != "newer" {
		t.Errorf("a new certificate for the same key: %s", got)
	}
	for _, name := range []string{"sibling", "rsa"} {
		if got := judge(t, mid, rotated(t, own, files(name+" rsa"), files(name+".key"))); got != "refused" {
			t.Errorf("%s is %s", name, got)
		}
	}
	if info, err := Describe(mid.CA.RootCert); err != nil || !info.External || time.Until(info.NotAfter).Hours() > 240 {
		t.Errorf("the issuer expires in ten days: %+v, %v", info, err)
	}
}

func FuzzExternal(f *testing.F) {
	c, err := NewRoot("fuzz", time.Now())
	if err != nil {
		f.Fatal(err)
	}
	block, _ := encodeAuthority(c)
	f.Add(append(c.RootCert, block...), c.RootKey)
	f.Fuzz(func(t *testing.T, cert, key []byte) {
		if roots, err := parseTrust(cert, nil); err == nil && roots.valid()[0] == nil {
			t.Error("no root and no error")
		}
		if authority, err := External(cert, key, time.Now()); err == nil {
			if c := (model.Cluster{ID: "fuzz", CA: authority}); judge(t, c, c) != "valid" {
				t.Error("an accepted root does not work")
			}
		}
	})
}

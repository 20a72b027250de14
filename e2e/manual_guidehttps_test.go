package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// In the guide to HTTPS, the host outside the cluster plays the internet: it runs the name server, and Pebble as the
// certificate authority. The site's name points at n1, where Caddy does not run, so Pebble must pass the routing mesh.

const pebbleConfig = `{"pebble": {
	"listenAddress": "192.0.2.254:14000", "managementListenAddress": "192.0.2.254:15000",
	"certificate": "pebble.pem", "privateKey": "pebble.key", "httpPort": 80, "tlsPort": 443
}}`

// pebbleCertificate is the command that makes the certificate of Pebble's API.
const pebbleCertificate = `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble \
	-addext subjectAltName=IP:192.0.2.254 -keyout pebble.key -out pebble.pem`

// startAuthority starts Pebble and its name server. Caddy's image trusts Pebble's API, and curl its certificates.
func (r *guideReader) startAuthority() {
	needContainers(r.t, "openssl", "pebble", "pebble-challtestsrv", caddyProgram)
	r.preferN2()
	r.save("pebble.json", pebbleConfig)
	atHome := "cd " + r.home + "; "
	r.sh(lab.Outside, atHome+pebbleCertificate)
	r.startCommand(lab.Outside, "pebble-challtestsrv", "-dns01=127.0.0.1:8053", "-management=127.0.0.1:8055",
		"-defaultIPv4=192.0.2.1", "-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01=")
	pebble := r.startCommand(lab.Outside, "sh", "-c", atHome+
		"PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 exec pebble -config pebble.json -dnsserver 127.0.0.1:8053")
	r.until(lab.Outside, atHome+
		"curl -q --noproxy '*' -f --cacert pebble.pem -o root.pem https://192.0.2.254:15000/roots/0")

	trusted, err := os.ReadFile(filepath.Join(r.home, "pebble.pem"))
	r.succeeds(err)
	r.images["caddy:2"] = func(t *testing.T) labimage.Image { return caddyStandIn(t, trusted) }
	r.env += "export ACME_CA=https://192.0.2.254:14000/dir\n"
	r.env += "curlFlags='--cacert root.pem --connect-to shop.example.com::192.0.2.1:'\n"
	r.afterwards = func() { r.losesCertificateOnlyWithItsNode(pebble) }
}

// losesCertificateOnlyWithItsNode checks that one certificate has served the whole guide, which leaves Caddy on n3.
// Then it follows the guide's advice for a lost node.
func (r *guideReader) losesCertificateOnlyWithItsNode(pebble *background) {
	hasIssued := func(want int) {
		if got := strings.Count(pebble.text(), "Issued certificate serial"); got != want {
			r.t.Fatalf("Pebble has issued %d certificates, expected %d:\n%s", got, want, pebble.text())
		}
	}
	hasIssued(1)
	r.succeeds(r.Kill("n3"))
	r.until("n1", "swarmnet node ls --format '{{.Hostname}} {{.Status}}'", "n3 Down")
	r.must("n1", "service", "release", "shop_caddy.1")
	visit := manual.Step{Command: "curl https://shop.example.com", Shown: "Hello"}
	r.types("after the release", manual.Session{Node: lab.Outside}, visit)
	hasIssued(2)
}

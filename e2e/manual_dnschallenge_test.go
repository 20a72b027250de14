package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

const knotConfig = `
server:
  listen: 192.0.2.254@53
  rundir: DIR
database:
  storage: DIR
acl:
  - id: cluster
    address: 192.0.2.0/24
    action: update
zone:
  - domain: shop.example
    file: DIR/zone
    acl: cluster
`

const shopZone = `
shop.example.    1 SOA ns.shop.example. admin.shop.example. 1 60 60 600 1
shop.example.    1 NS  ns.shop.example.
shop.example.    1 A   192.0.2.1
ns.shop.example. 1 A   192.0.2.254
`

// The host outside the cluster runs the domain's name server, and Pebble as the certificate authority. lego asks the
// resolver for the domain's SOA and NS records, to find the servers that must show its challenge.
func TestE2ELegoPassesTheDNSChallengeBehindAnAlias(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "knotd", "lego", "openssl", "pebble")
	c := up(t)
	dir, err := os.MkdirTemp(c.Dir(), "acme")
	c.succeeds(err)
	for name, text := range map[string]string{"knot.conf": knotConfig, "zone": shopZone, "pebble.json": pebbleConfig} {
		c.succeeds(os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o644))
	}
	inDir := "cd " + dir + "; "
	c.sh(lab.Outside, inDir+pebbleCertificate)
	c.startCommand(lab.Outside, "knotd", "-c", filepath.Join(dir, "knot.conf"))
	c.startCommand(lab.Outside, "sh", "-c", inDir+
		"PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 exec pebble -config pebble.json -dnsserver 192.0.2.254:53")
	c.scriptSays("n1", "swarmnet probe dns --server 192.0.2.254:53 shop.example", "192.0.2.1")
	c.scriptSays("n1", inDir+"curl -q --noproxy '*' -f --cacert pebble.pem https://192.0.2.254:14000/dir", "newOrder")

	c.must("n1", "network", "create", "--driver", "overlay", "--attachable", "--subnet", "10.9.0.0/24", "front")
	c.must("n1", "service", "create", "--name", "proxy", "--network", "name=front,alias=shop.example",
		"--", "swarmnet", "whoami")
	inside := "swarmnet run --rm --network front --dns 192.0.2.254 -w " + dir
	c.scriptSays("n1", inside+" -- swarmnet probe dns shop.example", "10.9.0.")
	c.sh("n1", inside+` -e LEGO_CA_CERTIFICATES=pebble.pem -e RFC2136_NAMESERVER=192.0.2.254 \
		-e RFC2136_POLLING_INTERVAL=1 -e RFC2136_PROPAGATION_TIMEOUT=30 -- lego --server https://192.0.2.254:14000/dir \
		--accept-tos --email admin@shop.example --dns rfc2136 --domains shop.example --path lego run`)
	c.sh("n1", inDir+"openssl x509 -noout -issuer -ext subjectAltName -in lego/certificates/shop.example.crt",
		"Pebble", "DNS:shop.example")
}

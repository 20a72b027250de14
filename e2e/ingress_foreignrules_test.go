package e2e

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// dockersChains has FORWARD as Docker leaves it, and a chain for each other hook that doctor reads.
const dockersChains = `nft -f - <<'END'
table ip filter {
	set ports { type inet_service; elements = { 5432 comment "database" }; }
	chain DOCKER-USER { tcp dport @ports counter; }
	chain FORWARD { type filter hook forward priority 0; policy drop; jump DOCKER-USER; }
	chain INPUT { type filter hook input priority 0; jump DOCKER-USER; }
	chain OUTPUT { type filter hook output priority 0; jump DOCKER-USER; }
	chain early { type filter hook prerouting priority -150; jump DOCKER-USER; }
}
END`

// openNetworkOf opens a node's network namespace. The pids that the lab reports are only valid inside the node.
func (c cluster) openNetworkOf(node string) *netns.Handle {
	c.t.Helper()
	name := strings.TrimSpace(c.sh(node, "readlink /proc/self/ns/net"))
	paths, _ := filepath.Glob("/proc/[0-9]*/ns/net")
	for _, path := range paths {
		ns, err := netns.Open(path)
		if err != nil {
			continue
		}
		if link, _ := os.Readlink(ns.Path()); link == name {
			return ns
		}
		ns.Close()
	}
	c.t.Fatalf("cannot open the network namespace of %s", node)
	return nil
}

// addUserData adds rules with CrowdSec's user data and with random bytes, which nft cannot write.
func (c cluster) addUserData(node string) {
	c.t.Helper()
	ns := c.openNetworkOf(node)
	defer ns.Close()
	conn, err := nftables.New(nftables.WithNetNSFd(ns.FD()))
	c.succeeds(err)
	table := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "filter"}
	add := func(data []byte) {
		for _, name := range []string{"FORWARD", "DOCKER-USER"} {
			conn.AddRule(&nftables.Rule{Table: table, Chain: &nftables.Chain{Name: name}, UserData: data,
				Exprs: []expr.Any{&expr.Counter{}}})
		}
		err := conn.Flush()
		if errors.Is(err, unix.EPERM) {
			c.t.Skipf("this user cannot enter the node: %v", err)
		}
		c.succeeds(err)
	}
	add([]byte("crowdsec-blacklists-CAPI"))
	for _, seed := range seeds.Take(c.t, 20) {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		data := make([]byte, 1+r.IntN(255))
		for i := range data {
			data[i] = byte(r.Uint32())
		}
		add(data)
	}
}

func TestE2ENodeServesBesideForeignRules(t *testing.T) {
	long(t)
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	for name, addRules := range map[string]func(cluster){
		"user data": func(c cluster) { c.addUserData("n1") },
		"expressions": func(c cluster) {
			c.sh("n1", `for rule in 'meta l4proto tcp ct original proto-dst 5432' 'ct reply ip saddr 192.0.2.77' \
				'meta length > 65000 meta mark 77'; do
				nft add rule ip filter DOCKER-USER "$rule" drop || exit; done
				nft add rule ip filter FORWARD rt ip nexthop 192.0.2.77 drop`) // for incoming traffic, it would close the port
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}
			c.sh("n1", dockersChains)
			addRules(c)
			c.must("n1", "network", "create", "-d", "overlay", "app")
			c.createWhoami("web", 8080, 1)
			c.answers(web("n1"))

			c.stopDaemon("n1")
			c.sh("n1", "nft flush chain ip filter FORWARD && nft add rule ip filter FORWARD jump DOCKER-USER")
			c.startDaemon("n1")
			c.answers(web("n1"))
			c.healthy("n1")
			c.sh("n1", "swarmnet doctor --local", "the daemon maintains an accept rule")
			c.awaitMetrics([]string{"n1"}, "panics_recovered_total = 0")
		})
	}
}

func TestE2EDoctorCountsAnUnreadableForwardingRule(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}
	c.sh("n1", dockersChains)
	c.sh("n1", `nft "add rule ip filter FORWARD iifname { $(seq -s, -f a%g 400) } tcp dport { $(seq -s, 400) } drop"`)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 1)
	c.answers(web("n1"))
	c.diagnoses("n1", 1, "firewall wrong .*cannot read the rule with handle .* in chain FORWARD")
}

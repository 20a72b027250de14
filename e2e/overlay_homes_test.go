package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// From n4, the path to n5 is on the LAN, that to n6 is relayed, and that to n7 is direct. n4, n6 and n7 have the same
// address.
var threeHomes = []lab.Home{
	{Nodes: []string{"n4", "n5"}}, {Nodes: []string{"n6"}, RandomPorts: true}, {Nodes: []string{"n7"}},
}

var twoHomes = []lab.Home{{Nodes: []string{"n2"}}, {Nodes: []string{"n3"}, RandomPorts: true}}

var sites = []string{"n1", "n4", "n5", "n6", "n7"}

// upHomes returns a cluster with threeHomes. Each of sites has a service on-NODE, which cannot move.
func upHomes(t *testing.T) cluster {
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Homes: threeHomes}), t}
	c.must("n1", "network", "create", "-d", "overlay", "--subnet", secretSubnet, "app")
	for _, n := range sites {
		c.must("n1", "service", "create", "--name", "on-"+n, "--network", "app", "--constraint", "node.hostname=="+n,
			"--update-monitor", "1ms", "-p", "800"+n[1:]+":80", "--", "swarmnet", "whoami")
	}
	c.awaitUsualPaths()
	return c
}

func pathsOf(node string) string {
	return "swarmnet node inspect --format '{{range .Paths}}{{.Node}}:{{.Kind}}{{.Via}} {{end}}' " + node
}

func (c cluster) awaitUsualPaths() {
	c.t.Helper()
	c.awaitOutput("n1", pathsOf("n4"), `n1:direct n2:direct n3:direct n5:LAN n6:relayedn\d n7:direct`)
}

// awaitAllPaths waits until each site reaches the tasks of all sites.
func (c cluster) awaitAllPaths() {
	c.t.Helper()
	for _, from := range sites {
		text := "swarmnet exec on-" + from + " swarmnet probe ask --count 5"
		for _, to := range sites {
			text += " http://on-" + to
		}
		c.awaitScript(script{node: from, text: text + ` | grep -v '"err"'`, pieces: []string{`"service":"on-n7"`}})
	}
}

// relayToN6 returns the manager that relays from n4 to n6.
func (c cluster) relayToN6() string {
	c.t.Helper()
	c.awaitUsualPaths()
	steps := c.sh("n4", "swarmnet trace on-n4 on-n6:80", "via")
	return regexp.MustCompile(`to n6 via (n\d)`).FindStringSubmatch(steps)[1]
}

func TestE2EHomes(t *testing.T) {
	slow(t)
	c := upHomes(t)
	wire := c.tap()
	c.awaitAllPaths()
	c.agree(sites...)
	c.healthy("n1")
	c.healthy("n6")
	c.sh("n1", "swarmnet node inspect --pretty n6", "OutboundOnly:\ttrue", "SeenFrom:\t192.0.2.6", "relayed")
	c.relayToN6()

	t.Log("the routing mesh keeps source addresses, also through a relay")
	_, clients := tally(t, c.askAll(4, "http://192.0.2.2:8004", "http://192.0.2.3:8006"))
	if clients["192.0.2.254"] < 4 {
		t.Errorf("clients: %v", clients)
	}
	c.sh("n5", "swarmnet probe ask http://192.168.1.10:8006", `"client":"192.168.1.11:`, `"service":"on-n6"`)

	t.Log("a rolling update fails no request")
	c.sh("n1", `swarmnet service create --name web --network app -p 8080:80 --replicas 4 --update-monitor 1ms \
		--constraint node.role==worker -- sh -c 'echo `+secretWord+`; exec swarmnet whoami'`)
	requests := c.load(20, web("n1"), web("n2"))
	c.must("n1", "service", "update", "--force", "web")
	tally(t, requests.replies())

	t.Log("logs, exec, flows and policies")
	c.sh("n1", "swarmnet service logs web", "n6", secretWord)
	c.awaitOutput("n1", "swarmnet flows", "on-n4.*on-n6")
	c.must("n1", "service", "update", "--allow-from", "on-n4", "on-n6")
	c.awaitOutput("n1", "swarmnet exec on-n5 swarmnet probe ask --timeout 1s http://on-n6", `"err"`)
	c.sh("n1", "swarmnet exec on-n4 swarmnet probe ask http://on-n6", `"service":"on-n6"`)
	c.refused("n1", 1, []string{"outbound-only"}, "node", "promote", "n4")
	c.refused("n1", 1, []string{"outbound-only"}, "cluster", "update", "--encrypt-all=false")

	t.Log("a removed node gets nothing relayed, although neither end knows of its removal")
	toN4 := "nsenter --net=/run/swarmnet/netns/crypt swarmnet probe ask --timeout 2s http://240.76.0.4:9"
	c.stopDaemon("n4")
	c.stopDaemon("n6")
	c.awaitOutput("n6", toN4, "connection refused")
	c.must("n1", "node", "rm", "--force", "n6")
	c.awaitOutput("n6", toN4, "(?i)timeout")
	c.sawOnlyWireGuard(wire)
	if wire.vxlan.Load() > 0 {
		t.Errorf("%d VXLAN packets were readable", wire.vxlan.Load())
	}
}

// The log has the time for which each event holds requests up.
func TestE2EHomesSurviveFaults(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	c := upHomes(t)
	// during sends requests between pairs of sites until they are answered again after an event.
	during := func(what string, mayFail bool, pairs string, event func()) {
		t.Helper()
		c.awaitUsualPaths()
		c.awaitAllPaths()
		var loads []*load
		for pair := range strings.FieldsSeq(pairs) {
			from, to, _ := strings.Cut(pair, ">")
			l := &load{c, c.start(from, "exec", "on-"+from, "swarmnet", "probe", "load", "--rate", "10",
				"--duration", "1h", "--timeout", "20s", "http://on-"+to)}
			l.row(time.Time{}, 3)
			loads = append(loads, l)
		}
		event()
		ended := time.Now()
		for i, l := range loads {
			l.row(ended, 60)
			replies := l.replies()
			t.Logf("%s, %s: %s", what, strings.Fields(pairs)[i], heldUp(replies))
			if !mayFail {
				tally(t, replies)
			}
		}
	}
	block := func(node, other string) {
		c.sh(node, `nft 'add table ip block; add chain ip block in { type filter hook prerouting priority -500; }
			add chain ip block out { type filter hook output priority 0; }
			add rule ip block in ip saddr `+other+` drop; add rule ip block out ip daddr `+other+` drop'`)
	}
	const relayed, all = "n4>n6 n6>n4", "n1>n4 n4>n5 n4>n6 n7>n4"
	during("all keys rotate", false, all, func() { c.must("n1", "cluster", "update", "--rotate-encryption-keys") })
	during("the relay's daemon restarts", false, relayed, func() {
		relay := c.relayToN6()
		defer c.suffer(relay, daemonKilled)()
		c.awaitOutput("n4", "cat "+c.Log("n4"), `gossip member lost.*`+lab.Addr(relay).String())
	})
	during("a home's daemon restarts", false, "n1>n4 n5>n4 n6>n4 n7>n4", func() { c.suffer("n4", daemonKilled)() })
	during("a direct path breaks", true, "n4>n7 n7>n4", func() { block("n7", "192.0.2.4") })
	c.sh("n7", "nft delete table ip block")
	during("a router gets a new address", true, "n1>n7 n4>n7 n6>n7", func() { c.succeeds(c.Renumber("home3")) })
	during("a home loses the relay", true, relayed, func() { block("n6", lab.Addr(c.relayToN6()).String()) })
	c.sh("n6", "nft delete table ip block")
	var boot func()
	during("the relay loses power", true, relayed, func() { boot = c.suffer(c.relayToN6(), powerCut) })
	boot()
	during("a home is offline, and returns", false, "n4>n5 n5>n4", func() {
		c.succeeds(c.Cut("home1"))
		c.awaitNode("n4", "down")
		c.awaitNode("n5", "down")
		c.sh("n5", `nft 'add table ip late; add chain ip late out { type filter hook output priority 0; }
			add rule ip late out tcp dport 4747 drop'`)
		c.succeeds(c.Heal("home1"))
		c.awaitNode("n4", "ready")
		c.awaitOutput("n1", pathsOf("n4"), "n6:relayed")
		c.agree("n4")
		c.sh("n5", "nft delete table ip late")
		c.awaitNode("n5", "ready")
	})
	c.awaitAllPaths()
	c.healthy("n1")
}

// heldUp describes the period in which requests failed, or took so long that a packet was repeated.
func heldUp(replies []probe.Reply) string {
	var first, last time.Time
	failed := 0
	for _, r := range replies {
		if r.Err != "" {
			failed++
		}
		if r.Err != "" || r.Took > time.Second {
			last = r.At.Add(100 * time.Millisecond)
			if first.IsZero() {
				first = r.At
			}
		}
	}
	return fmt.Sprintf("%.1f s, %d of %d requests failed", last.Sub(first).Seconds(), failed, len(replies))
}

func TestE2EHomeWithoutTheFlag(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, NoCluster: true, Homes: twoHomes}), t}
	c.startDaemon("n1")
	c.startDaemon("n2")
	c.must("n1", "cluster", "init")
	join := func(role string) string {
		return "swarmnet cluster join 2>&1 192.0.2.1 --token " + c.sh("n1", "swarmnet cluster join-token -q "+role)
	}
	fails := func(node, text string, pieces ...string) {
		t.Helper()
		c.awaitScript(script{node: node, text: text, status: 1, pieces: pieces})
	}
	fails("n2", join("worker")+" --outbound-only", "--encrypt-all")
	c.must("n1", "cluster", "update", "--encrypt-all")
	fails("n2", join("manager")+" --outbound-only", "token for workers")
	c.sh("n1", "test $(swarmnet node ls -q | wc -l) = 1")

	const advice = "with --outbound-only"
	c.sh("n2", join("worker"), "warning: n2 is behind a NAT router: it connects from 192.0.2.2", advice)
	for _, node := range []string{"n1", "n2"} {
		if wrong := c.faults(node); len(wrong) != 1 || !strings.Contains(fmt.Sprint(wrong), advice) {
			t.Errorf("doctor on %s: %+v", node, wrong)
		}
	}
	c.must("n2", "cluster", "leave")
	c.lacks("n2", join("worker")+" --outbound-only", "warning")
	c.healthy("n1")

	t.Log("a host with the same name and address in another home does not replace it")
	c.sh("n3", "printf n2 >/proc/sys/kernel/hostname")
	c.startDaemon("n3")
	c.sh("n3", join("worker")+" --outbound-only")
	c.succeeds(c.Kill("n2"))
	c.awaitOutput("n1", "swarmnet node ls", "n2 +Down")
}

// With IPv6, a router translates nothing, but its firewall lets only answers in.
func TestE2EHomesOverIPv6(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, NoCluster: true, Underlay: lab.Underlay{IPv6Only: true}}), t}
	c.startDaemon("n1")
	c.sh("n1", `swarmnet cluster init --advertise-addr 2001:db8::1; swarmnet cluster update --encrypt-all
		swarmnet network create -d overlay app`)
	token := c.must("n1", "cluster", "join-token", "-q", "worker")
	for _, n := range []string{"n2", "n3"} {
		c.sh(n, `nft 'add table ip6 router; add chain ip6 router in { type filter hook input priority 0; }
			add rule ip6 router in iif eth0 ct state new drop'`)
		c.startDaemon(n)
		c.must(n, "cluster", "join", "--outbound-only", "--token", token, "2001:db8::1")
		c.must("n1", "service", "create", "--name", "on-"+n, "--network", "app", "--constraint", "node.hostname=="+n,
			"--", "swarmnet", "whoami")
	}
	downloads := func(path string) {
		t.Helper()
		c.awaitOutput("n1", pathsOf("n2"), path)
		c.awaitScript(script{node: "n2", text: `swarmnet exec on-n2 \
			swarmnet probe fetch --octets 300000 http://on-n3/bytes/300000 | grep -v '"err"'`})
		c.healthy("n1")
	}
	downloads("n3:LAN") // the lab has one prefix
	c.sh("n3", "nft add rule ip6 router in ip6 saddr 2001:db8::2 drop")
	downloads("n3:relayedn1")
}

func TestE2EDashboardOfHomes(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Homes: twoHomes}), t}
	b := c.browser("n1")
	url, _ := c.dashboard("n1")
	b.open(url)
	b.shows("#nodes", "n1 .* n2 .* n3")
	b.click(".node:nth-child(3) header a")
	b.shows("#details", "Outbound only from 192.0.2.3 Paths n1 direct, n2 via n1")
}

func TestContainersAtHome(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Containerd: true, Homes: twoHomes}), t}
	const image = "localhost/home:1"
	c.must("n2", "load", "-i", programImage(t, image, "exec sleep 1000000"))
	c.sh("n1", "swarmnet service create --name far --dns 127.0.0.9 --constraint node.hostname==n3 --image "+image)
	c.sh("n1", "swarmnet exec far echo it runs", "it runs")
}

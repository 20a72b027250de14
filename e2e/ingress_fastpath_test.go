package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/version"
)

var withFastPath = []string{"--fast-path", "auto"}

func (c cluster) requireFastPath(node string) {
	c.t.Helper()
	state := c.must(node, "cluster", "info", "--format", "{{.FastPath}}")
	if strings.HasPrefix(state, "off (") && os.Getenv(kerneltest.RequireEnv) != "all" {
		c.t.Skipf("needs the fast path, which is %s", state)
	}
}

// awaitCached waits until trace counts connections to port 8080 on a node's fast path. want is a pattern.
func (c cluster) awaitCached(node, want string) {
	c.t.Helper()
	c.awaitOutput(node, "swarmnet trace 203.0.113.1 :8080", `fast path: `+want+`\b`)
}

// Cached connections are traced, counted and captured. Like those over IPv6, which are not cached, they survive the
// loss of the programs and a floating IP's move, and end with their task's death.
func TestE2EFastPath(t *testing.T) {
	slow(t)
	cfg := lab.Config{Binary: binary, Managers: 1, Workers: 2, Underlay: lab.Underlay{IPv6: true}}
	cfg.DaemonArgs = withFastPath
	c := cluster{labtest.Up(t, cfg), t}
	c.requireFastPath("n3")
	c.succeeds(c.Stop("n1", false))
	c.succeeds(c.Start(t.Context(), "n1", "--balancer", "nft", "--fast-path", "all"))
	c.mustSoon("n1", "network", "create", "-d", "overlay", "--ipv6", "app")
	c.sh("n1", "for n in n1 n2; do swarmnet node update --availability pause $n; done")
	c.createWhoami("web", 8080, 1, "--on-node-loss", "replace")
	c.sh("n1", "for n in n1 n2; do swarmnet node update --availability active $n; done")
	c.must("n1", "address", "create", "--ip", front4.String(), "--ip", front6.String(), "front")
	c.mustSoon("n1", "address", "move", "front", "n2")
	var held []*background
	hold := func() {
		for _, url := range frontURLs() {
			c.answers(url)
			held = append(held, c.start(lab.Outside, "probe", "hold", "--count", "1", "--every", "5ms",
				"--duration", "1h", "--timeout", "1h", url))
		}
	}
	hold()
	c.awaitCached("n3", "1")
	c.record("n1", "--port 80 -o file web", "cat").has("GET /")
	c.awaitOutput("n1", "swarmnet flows", `192\.0\.2\.`)

	c.sh("n3", "for device in uplink br-4096 vx-4096; do "+
		"nsenter --net=/run/swarmnet/netns/fabric tc qdisc del dev $device clsact; done")
	c.awaitCached("n3", "1")
	c.agree(three...)

	c.must("n1", "address", "move", "front", "n1")
	hold()
	c.awaitCached("n3", "2")
	for _, b := range held {
		if strings.Contains(b.text(), `"err"`) {
			t.Fatalf("a request has failed: %s", b.text())
		}
	}

	c.succeeds(c.Stop("n2", true)) // its kernel goes on forwarding
	c.mustSoon("n1", "node", "rm", "--force", "n2")
	c.awaitCached("n3", "1")
	c.succeeds(c.Kill("n3"))
	for _, b := range held[2:] {
		labtest.Eventually(t, "a reset", func() error { // the client may repeat its request at the next task
			if says(b, `"node":"n1"`) == nil {
				return nil
			}
			return says(b, `"err"`)
		})
	}
}

// No request fails while the daemons are upgraded, downgraded and upgraded again, and then turn the fast path off.
func TestE2EFastPathThroughVersions(t *testing.T) {
	slow(t)
	release := releasedProgram(t, "SWARMNET_RELEASE")
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 2, NoCluster: true}), t}
	for _, n := range three {
		c.succeeds(c.StartVersion(t.Context(), n, release, withFastPath...))
	}
	c.must("n1", "cluster", "init")
	for _, n := range three[1:] {
		c.must(n, (&rolling{cluster: c}).join("worker")...)
	}
	c.mustSoon("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 3)
	busy := c.start(lab.Outside, "probe", "hold", "--count", "3", "--every", "5ms", "--duration", "1h",
		"--timeout", clientTimeout, web("n2"))
	f := c.floodAll(8080, three...)
	changeTo := func(what, program string, args ...string) {
		t.Helper()
		f.during(what, func() {
			for _, n := range three {
				c.succeeds(c.Stop(n, false))
				c.succeeds(c.StartVersion(t.Context(), n, program, args...))
			}
			c.agree(three...)
		})
	}
	const fabric = "nsenter --net=/run/swarmnet/netns/fabric "
	upgrade := func() {
		t.Helper()
		changeTo("the upgrade", binary, append([]string{"--max-feature-level", fmt.Sprint(version.MinLevel)}, withFastPath...)...)
		c.requireFastPath("n2")
		c.awaitCached("n2", `[1-9]\d*`)
	}
	upgrade()
	changeTo("the downgrade", release, withFastPath...)
	upgrade()
	changeTo("without the fast path", binary, "--fast-path", "off")
	c.awaitScript(script{
		node: "n2", text: fabric + "tc filter show dev uplink ingress >/run/filters; absent flow_cache /run/filters",
	})
	if strings.Contains(busy.text(), `"err"`) {
		t.Errorf("a request has failed: %.1000s", busy.text())
	}
}

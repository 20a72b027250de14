package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/lab"
	"github.com/swarmnet/swarmnet/lab/labtest"
)

// Offloaded connections of both families are traced, counted and captured. They survive drift and a floating IP's move,
// and end with their entry node's removal or their task's death.
func TestE2EFastPath(t *testing.T) {
	slow(t, 1)
	cfg := lab.Config{Binary: binary, Managers: 1, Workers: 2, Underlay: lab.Underlay{IPv6: true}}
	c := cluster{labtest.Up(t, cfg), t}
	for _, n := range []string{"n2", "n3"} {
		c.succeeds(c.Stop(n, false))
		c.succeeds(c.Start(t.Context(), n, "--fast-path", "auto"))
	}
	state := c.must("n3", "cluster", "info", "--format", "{{.FastPath}}")
	if strings.HasPrefix(state, "off (") && os.Getenv(kerneltest.RequireEnv) != "all" {
		t.Skipf("needs the fast path, which is %s", state)
	}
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
			held = append(held, c.start(lab.Outside, "probe", "hold", "--count", "1", "--every", "50ms",
				"--duration", "1h", "--timeout", "1h", url))
		}
	}
	offloaded := func(want int) {
		t.Helper()
		c.awaitOutput("n3", "swarmnet trace 203.0.113.1 :8080", fmt.Sprintf(`fast path: %d\b`, want))
	}
	hold()
	offloaded(2)
	c.record("n1", "--port 80 -o file web", "cat").has("GET /")
	c.awaitOutput("n1", "swarmnet flows", `192\.0\.2\.`)

	const nft = "nsenter --net=/run/swarmnet/netns/fabric nft "
	c.sh("n3", nft+"delete table inet swarmnet_fast_task")
	c.awaitOutput("n3", nft+"list ruleset", "flow add")
	c.agree(three...)

	c.must("n1", "address", "move", "front", "n1")
	hold()
	offloaded(4)
	for _, b := range held {
		if strings.Contains(b.text(), `"err"`) {
			t.Fatalf("a request has failed: %s", b.text())
		}
	}

	c.succeeds(c.Stop("n2", true)) // its kernel goes on forwarding
	c.mustSoon("n1", "node", "rm", "--force", "n2")
	offloaded(2)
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

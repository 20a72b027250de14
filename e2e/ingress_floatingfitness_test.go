package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

const onWorkers = "--constraint=node.role==worker"

// addDefaultRoute is a script. The route ends at the lab's own client, which forwards nothing.
var addDefaultRoute = "ip route replace default via " + lab.Addr(lab.Outside).String()

// frontGoesTo waits until the address is on a node and not on some others, and logs how long that took.
func (c cluster) frontGoesTo(node, after string, others ...string) {
	c.t.Helper()
	began := time.Now()
	c.frontOn(node)
	c.t.Logf("%s has the address %.1f s after %s", node, time.Since(began).Seconds(), after)
	if got := c.frontOn(append(others, node)...); got != node {
		c.t.Fatalf("the address has returned to %s after %s", got, after)
	}
}

// createProxy creates a global service on the workers with a port in host mode on the address, and returns its URL.
func (c cluster) createProxy() string {
	c.t.Helper()
	c.must("n1", append([]string{
		"service", "create", "--name", "proxy", "--mode", "global", "--network", "app", onWorkers,
		"--update-monitor", "100ms", "--restart-delay", "1h",
		"--publish", "published=443,target=80,mode=host,ip=" + front4.String(),
	}, readyWhoami()...)...)
	return fmt.Sprintf("http://%s:443", front4)
}

func TestE2EFloatingLeavesAnUnfitHolder(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	c := withFront(t, 1, 2, onWorkers)
	c.must("n1", "address", "move", "front", "n2")
	mend := c.lose("n2", loss{"VXLAN", "in", "all"})
	c.frontGoesTo("n3", "the loss of VXLAN", "n2")
	c.answers(frontURLs()[0])
	mend()
	c.mustSoon("n1", "address", "move", "front", "n2")

	c.sh("n3", addDefaultRoute)
	c.frontGoesTo("n3", "it alone got a default route", "n2")
	c.frontReported("n3", "")
	c.refused("n1", 1, []string{"n2: it has no default route"}, "address", "move", "front", "n2")

	url := c.createProxy()
	c.answers(url)
	c.sh("n3", "kill -KILL $(pgrep -f '^[^ ]*swarmnet whoami')") // a node sees only its own processes
	c.frontGoesTo("n2", "the crash of the holder's proxy", "n3")
	c.answers(url)
}

func TestE2EFloatingProxyUpdateFailsNoRequest(t *testing.T) {
	long(t)
	t.Parallel()
	c := withFront(t, 1, 2, onWorkers)
	url := c.createProxy()
	c.answers(url)
	load := c.load(200, url)
	for range 2 {
		c.must("n1", "service", "update", "--force", "proxy")
	}
	load.row(time.Now(), labtest.Load(20))
	replies := load.replies()
	for _, r := range replies {
		if r.Err != "" {
			t.Fatalf("a request at %s: %s", r.At.Format(time.StampMilli), r.Err)
		}
	}
	t.Logf("%d requests", len(replies))
}

// Nodes of the latest release and of this version agree on one holder.
func TestE2EFloatingBesideTheRelease(t *testing.T) {
	slow(t)
	release := releasedProgram(t, "SWARMNET_RELEASE")
	cfg := lab.Config{Binary: release, Managers: 1, Workers: 2, Underlay: lab.Underlay{IPv6: true}}
	c := cluster{labtest.Up(t, cfg), t}
	c.must("n1", "address", "create", "--ip", front4.String(), "--ip", front6.String(), onWorkers, "front")
	c.succeeds(c.Stop("n3", false))
	c.succeeds(c.StartVersion(t.Context(), "n3", binary))
	c.sh("n2", addDefaultRoute) // a node without one would be less fit
	c.sh("n3", addDefaultRoute)
	lan := c.watchFront()
	for holder, other := range map[string]string{"n2": "n3", "n3": "n2"} {
		c.mustSoon("n1", "address", "move", "front", holder)
		lan.staysOn(holder)
		c.succeeds(c.Cut(holder))
		c.frontGoesTo(other, "a cut")
		c.succeeds(c.Heal(holder))
		holder = c.frontOn("n2", "n3")
		lan.staysOn(holder)
		c.frontReported(holder, "")
	}
}

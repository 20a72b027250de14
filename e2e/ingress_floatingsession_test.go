package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

const dropAPI = "tcp dport 4747 drop"

func TestE2EFloatingLeavesAHolderThatIsDown(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	c := withFront(t, 1, 2, onWorkers)
	c.must("n1", "address", "move", "front", "n2")
	lan := c.watchFront()
	c.addRule("n2", "out", dropAPI)
	c.frontGoesTo("n3", "the holder has lost the managers", "n2")
	c.frontReported("n3", `"Problem":""`)
	c.must("n1", "service", "update", "--force", "web")
	for _, url := range frontURLs() {
		c.answers(url)
	}

	c.addRule("n3", "out", dropAPI) // it has no successor
	c.awaitOutput("n1", "swarmnet address ls", "n3: it is down, but may still answer")
	lan.staysOn("n3")
	c.sh("n2", "nft delete table inet fault")
	c.frontGoesTo("n2", "it has found the managers", "n3")
	c.sh("n3", "nft delete table inet fault")
	c.awaitOutput("n1", "swarmnet node inspect --format '{{.Status.State}}' n3", "(?i)ready")
	lan.staysOn("n2")
	c.frontReported("n2", `"Problem":""`)
}

// In both faults, the holder loses its session and the candidate keeps its own.
func TestE2EFloatingOutlastsItsManagerAndTheQuorum(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft")
	c := withFrontOverIPv4(t, 3, 2, onWorkers)
	holder := c.frontOn("n4", "n5")
	other := without([]string{"n4", "n5"}, holder)[0]
	lan := c.watchFront()
	c.pinSession(other, "n1")
	c.pinSession(holder, "n2")
	c.stopDaemon("n2")
	c.startDaemon("n2")
	lan.staysOn(holder)

	c.pinSession(holder, "n2")
	c.succeeds(c.Stop("n3", true))
	c.succeeds(c.Stop("n2", true))
	for range 3 { // longer than a node takes to go down and hand over
		lan.staysOn(holder)
	}
	c.startDaemon("n2")
	c.startDaemon("n3")
	c.frontReported(holder, `"Problem":""`)
	lan.staysOn(holder)
	c.awaitMetrics([]string{other}, `floating_takeovers_total{address="front"} = 0`)
}

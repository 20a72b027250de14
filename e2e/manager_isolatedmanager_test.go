package e2e

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// A manager that reaches no other manager cannot tell that from a lost quorum, and keeps its sessions. Its worker
// learns from the gossip tables that the cluster goes on.
func TestE2EWorkerLeavesAnIsolatedManager(t *testing.T) {
	long(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Workers: 1}), t}
	c.pinSession("n4", "n3")
	c.succeeds(c.CutPair("n3", "n1"))
	c.succeeds(c.CutPair("n3", "n2"))
	cut := time.Now()
	c.mustSoon("n1", "service", "create", "-d", "--name", "web", "--constraint", "node.hostname==n4", "--", "sleep", "1000")
	c.awaitRunning("web", 1)
	t.Log("the worker runs a new task after", time.Since(cut).Round(100*time.Millisecond))
	c.awaitNode("n4", "ready")
}

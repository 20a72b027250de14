package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// The network has five addresses, and none ends its rest during the test.
func TestE2ECrashLoopLeavesAddressesToOthers(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	c.must("n1", "cluster", "update", "--address-rest", "1h")
	c.must("n1", "network", "create", "-d", "overlay", "--subnet", "10.77.0.0/29", "small")
	create := func(args ...string) {
		common := []string{"service", "create", "-d", "--network=small", "--endpoint-mode=dnsrr"}
		c.must("n1", append(common, args...)...)
	}
	create("--name", "loop", "--restart-delay", "50ms", "--", "false")
	seen := map[string]bool{}
	labtest.Eventually(t, "more tasks of the loop than the network has addresses", func() error {
		for id := range strings.FieldsSeq(c.must("n1", "service", "ps", "-q", "loop")) {
			seen[id] = true
		}
		if len(seen) < 8 {
			return fmt.Errorf("%d so far", len(seen))
		}
		return nil
	})
	create("--name", "web", "--replicas", "3", "--", "sleep", "1d")
	labtest.Eventually(t, "the healthy tasks to run", func() error {
		if n := len(c.runningTasks("n1", "web")); n != 3 {
			return fmt.Errorf("%d run", n)
		}
		return nil
	})
}

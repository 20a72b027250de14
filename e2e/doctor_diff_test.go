package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestE2EDiffOfAnotherNode shows that any manager can compare any node, even a worker, and that the exit status is 2
// if the comparison is impossible. Any manager also shows the output of a service's tasks on all nodes.
func TestE2EDiffOfAnotherNode(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 2, Workers: 1}), t}
	c.createWeb()
	nodes := []string{"n1", "n2", "n3"}
	c.agree(nodes...)
	for _, from := range nodes[:2] {
		for _, n := range append(nodes, "self") {
			labtest.Eventually(t, from+" to find that "+n+" agrees", func() error { return c.differs(from, n) })
		}
	}
	c.must("n1", "service", "create", "-d", "--name", "talker", "--mode", "global", "--", "sh", "-c", "echo hello; sleep 1000")
	labtest.Eventually(t, "n2 to show the output of all nodes", func() error {
		out, err := c.Swarmnet(t.Context(), "n2", "service", "logs", "talker")
		for _, n := range nodes {
			if err == nil && !strings.Contains(out, "@"+n+" | hello") {
				err = fmt.Errorf("nothing of %s: %s", n, out)
			}
		}
		return err
	})
	c.refused("n3", 2, []string{"worker"}, "diff", "n1")
	c.refused("n1", 2, []string{"n9"}, "diff", "n9")
	if err := c.Stop("n3", true); err != nil {
		t.Fatal(err)
	}
	c.refused("n3", 2, []string{"cannot reach the daemon"}, "diff")
	labtest.Eventually(t, "n1 to say that n3 cannot be asked", func() error {
		r, err := c.Run(t.Context(), "n1", "swarmnet", "diff", "n3")
		if err == nil && (r.Code != 2 || !strings.Contains(r.Stderr, "n3")) {
			err = fmt.Errorf("status %d: %s%s", r.Code, r.Stdout, r.Stderr)
		}
		return err
	})
}

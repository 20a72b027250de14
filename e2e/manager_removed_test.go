package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestE2ERemovedWhileCutOff removes a worker and a manager that are cut off. While nobody tells them, their tasks go on. When
// the link is back, they end the tasks, give up the published port, say so, and can join again at once.
func TestE2ERemovedWhileCutOff(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	worker, err := c.Add(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "--publish", "8080:80", "--", "swarmnet", "whoami")
	removed := []string{"n3", worker}
	for _, n := range removed {
		c.answers(web(n))
		if err := c.Cut(n); err != nil {
			t.Fatal(err)
		}
	}
	c.mustSoon("n1", "node", "demote", "n3")
	c.mustSoon("n1", "node", "rm", "n3")
	c.mustSoon("n1", "node", "rm", worker)
	for _, n := range removed {
		if len(strings.Fields(c.must(n, "ps", "-q"))) != 1 {
			t.Errorf("%s is only cut off, and has ended its task", n)
		}
	}

	for _, n := range removed {
		if err := c.Heal(n); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range removed {
		labtest.Eventually(t, n+" to hear of its removal", func() error {
			info := c.must(n, "cluster", "info", "--format", "{{.State}}: {{.Error}}")
			if !strings.HasPrefix(info, "inactive: this node was removed from cluster ") {
				return errors.New(info)
			}
			return nil
		})
		if left := c.must(n, "ps", "-a", "-q"); left != "" {
			t.Errorf("%s still has %s", n, left)
		}
		if r := c.ask(1, web(n))[0]; r.Err == "" {
			t.Errorf("%s still answers on the published port", n)
		}
		r, err := c.Run(t.Context(), n, "swarmnet", "doctor", "-q")
		if err != nil || r.Code != 1 || !strings.Contains(r.Stdout, "this node was removed") {
			t.Errorf("doctor on %s: status %d, %v: %s", n, r.Code, err, r.Stdout)
		}
	}
	c.refused("n3", 1, []string{"this node was removed from cluster"}, "node", "ls")
	token := strings.TrimSpace(c.must("n1", "cluster", "join-token", "-q", "worker"))
	for _, n := range removed {
		c.must(n, "cluster", "join", "--token", token, fmt.Sprintf("%s:4747", lab.Addr("n1")))
		c.answers(web(n))
	}
}

// TestE2ELeaveRightAfterDemotion retires a follower and then the leader, as a script does it: without a pause between
// the commands.
func TestE2ELeaveRightAfterDemotion(t *testing.T) {
	t.Parallel()
	c := up(t)
	c.refused("n3", 1, []string{"this node is a manager", "node demote"}, "cluster", "leave")

	c.must("n1", "node", "demote", "n3")
	c.must("n3", "cluster", "leave")
	c.must("n1", "node", "rm", "n3")

	// Of two managers, the one that stays has no quorum if the other leaves too early.
	c.sh("n1", "swarmnet node demote self && swarmnet cluster leave")
	c.must("n2", "node", "rm", "n1")
	if nodes := c.must("n2", "node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"); strings.TrimSpace(nodes) != "n2 Leader" {
		t.Errorf("the cluster has these nodes:\n%s", nodes)
	}
}

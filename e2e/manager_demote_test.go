package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// With two managers, the other one has a quorum only after the demoted one has left the Raft group.
func TestE2EDemotedManagerCanStopAtOnce(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, on, command, demoted, stays string }{
		{"a follower", "n1", "node demote n2", "n2", "n1"},
		{"a follower by itself", "n2", "node update --role worker self", "n2", "n1"},
		{"the leader", "n2", "node demote n1", "n1", "n2"},
		{"the leader by itself", "n1", "node demote n1", "n1", "n2"},
		{"a follower that leaves", "n2", "cluster leave --force", "n2", "n1"},
		{"the leader that leaves", "n1", "cluster leave --force", "n1", "n2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 2}), t}
			c.must(tc.on, strings.Fields(tc.command)...)
			c.succeeds(c.Kill(tc.demoted))
			c.must(tc.stays, "network", "create", "-d", "overlay", "after")
		})
	}
}

// After its own demotion, a daemon takes no commands for the cluster.
func TestE2EManagerDemotesItselfAndAnother(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3}), t}
	c.must("n2", "node", "demote", "n2", "n3")
	c.succeeds(c.Kill("n2"))
	c.succeeds(c.Kill("n3"))
	c.must("n1", "network", "create", "-d", "overlay", "after")
}

func TestE2EDemotionLogsNoWarning(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, Workers: 1}), t}
	nodes := []string{"n1", "n2", "n3", "n4"}
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "-p", "8080:80", "--", "swarmnet", "whoami")
	logged := c.logsSince(nodes)
	for _, demoted := range []string{"n3", "n1"} { // a follower, and the leader
		c.must("n2", "node", "demote", demoted)
		c.awaitOutput(demoted, "swarmnet node ls 2>&1", "this node is a worker")
		c.awaitOutput("n2", "swarmnet node ls --format {{.Status}}", `^(Ready\s*){4}$`)
	}
	c.must("n2", "service", "update", "--force", "--update-parallelism", "0", "web") // every node works with the rest
	for _, n := range nodes {
		for line := range strings.Lines(logged(n)) {
			if strings.Contains(line, " level=WARN ") || strings.Contains(line, " level=ERROR ") {
				t.Errorf("%s: %s", n, line)
			}
		}
	}
}

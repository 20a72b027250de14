package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The daemons of an overloaded machine stall together, and do not continue at the same moment.
func TestE2EStalledDaemonsBlameNobody(t *testing.T) {
	long(t)
	c, nodes := upMany(t, 3)
	signal := func(name string, nodes ...string) {
		for _, n := range nodes {
			c.sh(n, fmt.Sprintf("kill -%s %d", name, c.pidOfDaemon(n)))
		}
	}
	logged := c.logsSince(nodes)
	signal("STOP", "n3", "n2", "n1")
	time.Sleep(3 * time.Second) // the timeout of a session
	signal("CONT", "n2", "n3")
	time.Sleep(2 * time.Second) // the longest election timeout
	signal("CONT", "n1")
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "--", "swarmnet", "whoami")
	c.lostNothing(nodes, logged)
}

func TestE2EDaemonHasPriorityOverWorkloads(t *testing.T) {
	t.Parallel()
	c, _ := preparedHost(t, "")
	own := strings.TrimSpace(c.sh("n1", "nice"))
	want := own // the daemon keeps an administrator's value
	if own == "0" {
		want = strings.TrimSpace(c.sh("n1", "nice -n -10 nice 2>/dev/null")) // 0 without CAP_SYS_NICE
	}
	threads := fmt.Sprintf("ps -L -o nice= -p %d | sort -u", c.pidOfDaemon("n1"))
	if got := strings.TrimSpace(c.sh("n1", threads)); got != want {
		t.Errorf("the daemon's threads have the nice values %q instead of %s", got, want)
	}
	c.sandboxPrints("", "nice", own)
	c.sandboxPrints("--oom-score-adj 9", "nice", own) // the shim starts this one in another way
}

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// hangDisk lets every fsync of a node's daemon hang, until end is called.
func (c cluster) hangDisk(node string) (end func()) {
	c.t.Helper()
	nodes, err := c.Nodes()
	c.succeeds(err)
	pid := nodes[slices.IndexFunc(nodes, func(n lab.NodeStatus) bool { return n.Name == node })].Daemon.PID
	c.sh(node, fmt.Sprint("strace -f -b execve -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=600s -p ",
		pid, " >/dev/null 2>/run/strace.log & echo $! >/run/strace.pid"))
	c.awaitOutput(node, "cat /run/strace.log", "attached")
	return func() { c.sh(node, "kill -KILL $(cat /run/strace.pid); rm /run/strace.log") }
}

func TestE2ELeaderWithAHungDiskIsReplaced(t *testing.T) {
	long(t)
	t.Parallel()
	testenv.NeedsPrograms(t, "strace")
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, Workers: 1}), t}
	old, other := c.awaitLeaderOtherThan("", "n1"), "n2"
	if old == other {
		other = "n3"
	}
	end, began := c.hangDisk(old), time.Now()
	notes := newDiary(t)
	c.must(other, append(strings.Fields("service create -d --name web --constraint node.role==worker"),
		notes.command("exit")...)...)
	c.awaitLeaderOtherThan(old, other)
	t.Logf("another manager leads after %v", time.Since(began))
	notes.await("runs")
	t.Logf("the task runs after %v", time.Since(began))
	c.awaitOutput(old, "swarmnet service scale -d web=1 2>&1 || true", "disk hangs: ask another one")
	end()
	c.awaitOutput(old, "swarmnet service ls", "web .* 1/1")
}

// TestE2EClockSteps sets the clocks of running nodes. Its parts share the build.
func TestE2EClockSteps(t *testing.T) {
	slowAlone(t, "it compiles a program first")
	clocks := buildWithClocks(t)
	t.Parallel()
	const year = 365 * 24 * time.Hour
	soleManager := func(t *testing.T) cluster {
		t.Cleanup(func() { noError(t, clocks.set("n1", 0)) })
		return cluster{labtest.Up(t, lab.Config{Binary: clocks.binary, Managers: 1, Workers: 2}), t}
	}
	for name, step := range map[string]time.Duration{"fence-ahead": time.Minute, "fence-back": -year} {
		t.Run(name, func(t *testing.T) {
			c := soleManager(t)
			db := c.createFenced("db", "--constraint", "node.role==worker", "--fence-after", "15s")
			node := c.runningTasks("n1", "db")[0].Node
			c.succeeds(c.Stop(node, true))
			c.awaitNode(node, "down")
			c.succeeds(clocks.set("n1", step))
			c.must("n1", "service", "create", "--name", "change", "--", "sleep", "1000")
			c.must("n1", "service", "rm", "change")
			db.await("runs signal runs")
		})
	}
	t.Run("certificate", func(t *testing.T) {
		testenv.NeedsPrograms(t, "openssl")
		c := soleManager(t)
		signed := `f=$(find ` + c.Dir() + `/n1/data -name node.crt)
			d=$(openssl x509 -noout -startdate -in $f | cut -d= -f2)
			[ $(date -d "$d" +%s) -gt $(date +%s) ] && echo future || echo past`
		c.succeeds(clocks.set("n1", year))
		c.suffer("n1", daemonKilled)() // so that it reads the clock at once
		c.awaitOutput("n1", signed, "future")
		c.awaitNode("n2", "disconnected", "down")
		c.succeeds(clocks.set("n1", 0))
		began := time.Now()
		c.must("n1", "service", "create", "-d", "--name", "all", "--mode", "global", "--", "sleep", "1000")
		c.awaitRunning("all", 3)
		t.Logf("the workers run new tasks after %v", time.Since(began))
		c.awaitOutput("n1", signed, "past")
		t.Logf("the manager has renewed its certificate after %v", time.Since(began))
	})
	t.Run("chaos", func(t *testing.T) { walkChaos(t, clocks.binary, clocks) })
}

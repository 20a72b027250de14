package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// inflateTables adds services without tasks, whose aliases make the gossip tables larger by about so many bytes. No node
// has their network, so only the tables carry them.
func (c cluster) inflateTables(size int) {
	c.t.Helper()
	const aliasesPerService, aliasSize = 200, 62
	c.must("n1", "network", "create", "-d", "overlay", "ballast")
	for i := range size / (aliasesPerService * aliasSize) {
		attachment := "name=ballast"
		for j := range aliasesPerService {
			attachment += fmt.Sprintf(",alias=%s-%04d-%04d", strings.Repeat("a", aliasSize-12), i, j)
		}
		c.must("n1", "service", "create", "-d", "--name", fmt.Sprint("ballast", i), "--replicas", "0", "--network", attachment,
			"--", "sleep", "1d")
	}
}

// restartDaemon makes a node forget the gossip.
func (c cluster) restartDaemon(node string) {
	c.t.Helper()
	c.succeeds(c.Stop(node, false))
	c.succeeds(c.Start(c.t.Context(), node))
}

// No stream of the whole tables would arrive within memberlist's timeout.
func TestE2ECutOffWorkerDownloadsTheTablesOverALongLine(t *testing.T) {
	long(t)
	t.Parallel()
	l := upTables(t, "")
	l.inflateTables(250_000)
	l.succeeds(l.Slow("n3", lab.Line{RoundTrip: 600 * time.Millisecond}))
	l.restartDaemon("n3") // a new session measures the line
	l.awaitOutput("n1", "swarmnet node inspect -f '{{.Description.RoundTrip}}' n3", "^([4-9]..ms|[1-9.]+s)$")
	l.cutFrom("n1")
	l.restartDaemon("n3")
	l.updateWeb()
	ask := fmt.Sprintf("swarmnet exec box -- swarmnet probe ask --timeout %s http://web", labtest.Patience(askTimeout))
	l.awaitOutput("n3", ask, l.webHostname())
}

// The leader's upload must carry the tables for four workers after its restart.
func TestE2ELeaderOnANarrowLinePublishesTheTables(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 4}), t}
	l := c.withTables("n2", "n3", "")
	l.inflateTables(600_000)
	l.succeeds(l.Slow("n1", lab.Line{RoundTrip: 30 * time.Millisecond, Upload: 2_000_000}))
	l.cutFrom("n1")
	l.restartDaemon("n1")
	l.followsUpdate()
	l.followsUpdate()
}

func TestE2EOutboundOnlyWorkerDownloadsTheTables(t *testing.T) {
	slow(t)
	needsWireGuard(t)
	cfg := lab.Config{Binary: binary, Managers: 1, Workers: 1, Homes: []lab.Home{{Nodes: []string{"n3"}}}}
	l := cluster{labtest.Up(t, cfg), t}.withTables("n2", "n3", "")
	l.inflateTables(250_000)
	l.succeeds(l.Slow("home1", lab.Line{RoundTrip: 60 * time.Millisecond, Upload: 2_000_000}))
	l.sh("n1", "ip route add blackhole "+lab.Addr("n3").String()) // the address of its router
	l.restartDaemon("n3")
	l.followsUpdate()
}

// The latest release and this version read the tables that the other one publishes.
func TestE2ECutOffWorkerFollowsBesideTheRelease(t *testing.T) {
	slow(t)
	release := releasedProgram(t, "SWARMNET_RELEASE")
	for name, older := range map[string][]string{"older manager": {"n1"}, "older follower": {"n3"}, "older workers": {"n2", "n3"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, other, changed := binary, release, older
			if older[0] == "n1" { // a manager cannot go back to the release
				first, other, changed = release, binary, []string{"n2", "n3"}
			}
			c := cluster{labtest.Up(t, lab.Config{Binary: first, Managers: 1, Workers: 2}), t}
			l := c.withTables("n2", "n3", "")
			l.inflateTables(100_000)
			l.cutFrom("n1")
			for _, n := range changed {
				l.succeeds(l.Stop(n, false))
				l.succeeds(l.StartVersion(t.Context(), n, other))
			}
			l.followsUpdate()
			l.followsUpdate()
		})
	}
}

// number returns the number that a script prints on a node.
func (c cluster) number(node, script string) int {
	c.t.Helper()
	n, err := strconv.Atoi(strings.TrimSpace(c.sh(node, script)))
	c.succeeds(err)
	return n
}

func (c cluster) receivedBytes(node string) int {
	c.t.Helper()
	return c.number(node, `awk '$1 == "eth0:" { print $2 }' /proc/net/dev`)
}

// daemonMiB returns the resident memory of a daemon, without mapped files.
func (c cluster) daemonMiB(node string) int {
	c.t.Helper()
	return c.number(node, fmt.Sprintf(`awk '$1 == "RssAnon:" { print $2 }' /proc/%d/status`, c.pidOfDaemon(node))) >> 10
}

// The endpoints are those of tasks that no node matches. With -v, it prints the figures of
// docs/internals/gossip-tables.md.
func TestE2ECutOffWorkerFollowsAt50000Endpoints(t *testing.T) {
	slowAlone(t, "it measures memory, and keeps a manager busy")
	const stacks, networks, replicas = 20, 10, 250
	l := upTables(t, "")
	empty := l.daemonMiB("n2")
	for stack := range stacks {
		line := fmt.Sprintf("service create -d --name s%d --replicas %d --constraint node.hostname==none", stack, replicas)
		for i := range networks {
			l.do(fmt.Sprintf("network create -d overlay --subnet 172.%d.%d.0/23 s%d-%d", 16+i, 2*stack, stack, i))
			line += fmt.Sprintf(" --network s%d-%d", stack, i)
		}
		l.do(line + " -- sleep 1d")
	}
	l.cutFrom("n1")
	followsUpdate := func(what string, event func()) (received int) {
		before, began := l.receivedBytes("n3"), time.Now()
		event()
		l.followsUpdate()
		received = l.receivedBytes("n3") - before
		t.Logf("%s: %d kB within %v, with the requests", what, received/1000, time.Since(began).Round(100*time.Millisecond))
		return received
	}
	followsUpdate("the first update", func() {})
	t.Logf("a worker's daemon has %d MiB instead of %d, and a follower's %d", l.daemonMiB("n2"), empty, l.daemonMiB("n3"))
	l.awaitOutput("n3", "swarmnet network endpoints 2>/dev/null | grep -c pending", fmt.Sprintf("^%d$", stacks*networks*replicas))
	followsUpdate("the next update", func() {})

	const tablesSize = stacks * networks * replicas * 200 // at least
	if received := followsUpdate("a restart and an update", func() { l.restartDaemon("n3") }); received > 2*tablesSize {
		t.Errorf("the node has received more than twice the %d kB of the tables", tablesSize/1000)
	}
}

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// managerOf returns the manager that holds the session of a node, or "".
func (c cluster) managerOf(via, node string) string {
	return strings.TrimSpace(c.sh(via, fmt.Sprintf(`id=$(swarmnet node inspect --format '{{.Status.Manager}}' %s)
		test -z "$id" || swarmnet node inspect --format '{{.Description.Hostname}}' $id`, node)))
}

// another returns a manager of three that is not a given one.
func another(manager string) string {
	return threeNodes[(slices.Index(threeNodes, manager)+1)%len(threeNodes)]
}

func TestE2EHungManagerEvictsNoOtherTask(t *testing.T) {
	long(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, Workers: 1}), t}
	c.sh("n1", "swarmnet service create --name web --replicas 4 -- sleep 1d")
	const onWorker = "swarmnet service ps -q --filter node=n4 --filter desired-state=running web"
	task, hung := strings.TrimSpace(c.sh("n1", onWorker)), c.managerOf("n1", "n4")
	via := another(hung)
	defer c.suffer(hung, daemonHung)()
	c.awaitOutput(via, "swarmnet node inspect --format '{{.Status.State}}' "+hung, "(?i)down")
	labtest.Eventually(t, "n4 to find another manager", func() error {
		if now := c.managerOf(via, "n4"); now == "" || now == hung {
			return fmt.Errorf("it has %q", now)
		}
		return nil
	})
	c.sh(via, onWorker, task)
	c.lacks(via, pastEvents+"-f type=node -f node=n4 --format '{{.Summary}}'", "down")
}

// The figure in e2e/bench/RESULTS.md#a-hung-worker comes from this test's log.
func TestE2EHungWorkerAmongFortyGetsNoConnections(t *testing.T) {
	slowAlone(t, "forty daemons load the machine")
	c := cluster{labtest.Up(t, lab.Config{
		Binary: binary, Managers: 3, Workers: 37, DaemonArgs: []string{"--gossip-probe-interval", "500ms"},
		InitArgs: []string{"--dispatcher-heartbeat", "1s", "--node-down-after", "1h"},
	}), t}
	c.sh("n1", `swarmnet node update --label-add web=yes n39; swarmnet node update --label-add web=yes n40
		swarmnet service create --name web --mode global --constraint node.labels.web==yes -p 8080:80 \
			-- swarmnet whoami`)
	task := strings.TrimSpace(c.sh("n1", "swarmnet service ps -q --no-trunc --filter node=n40 web"))
	l := &load{c, c.start(lab.Outside, "probe", "load", "--rate", "20", "--duration", "1h", web80("n4", 8080))}
	lastAnswer := func() (at time.Time) {
		for _, r := range lines[probe.Reply](t, whole(l.b.text())) {
			if r.Answer.Task != "" && strings.Contains(task, r.Answer.Task) || strings.Contains(r.Answer.Task, task) {
				at = r.At
			}
		}
		return at
	}
	l.row(time.Now(), 100)
	if lastAnswer().IsZero() {
		t.Fatal("the task on n40 gets no connection")
	}
	defer c.suffer("n40", daemonHung)()
	hung := time.Now()
	labtest.Eventually(t, "n40 to get none of 100 connections", func() error {
		since := time.Now()
		l.row(since, 100)
		if lastAnswer().After(since) {
			return fmt.Errorf("it has got one after %v", lastAnswer().Sub(hung))
		}
		return nil
	})
	t.Logf("the hung worker got its last connection after %v", lastAnswer().Sub(hung).Round(100*time.Millisecond))
}

func TestE2ESlowMomentAtTheStartOfASessionIsForgotten(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	const roundTrip = "swarmnet node inspect --format '{{.Description.RoundTrip}}' n2"
	c.succeeds(c.Slow("n2", labtest.SlowLine))
	c.suffer("n2", daemonStopped)()
	c.awaitOutput("n1", roundTrip, "^(9..ms|1.*s)$")
	logged := c.logsSince([]string{"n1"})
	c.succeeds(c.Slow("n2", lab.Line{}))
	c.awaitOutput("n1", roundTrip, "^0s$")
	if strings.Contains(logged("n1"), "session ended") {
		t.Error("the correction has ended the session")
	}
}

func TestE2EHomeKeepsAShortLeaseWhenItsManagerDies(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Homes: []lab.Home{{Nodes: []string{"n4"}}}}), t}
	c.sh("n1", fmt.Sprint("swarmnet service create --name db --constraint node.hostname==n4 ",
		"--on-node-loss fence --fence-after ",
		labtest.Patience(5*time.Second), " -- sleep 1d"))
	task, dead := c.sh("n1", "swarmnet service ps -q db"), c.managerOf("n1", "n4")
	via := another(dead)
	c.succeeds(c.Kill(dead))
	c.awaitOutput(via, "swarmnet node inspect --format '{{.Status.State}}' "+dead, "(?i)down")
	c.sh(via, "swarmnet service create --name after --constraint node.hostname==n4 -- sleep 1d") // n4 has a session
	if now := c.sh(via, "swarmnet service ps -q db"); now != task {
		t.Errorf("the task was replaced:\n%s", c.sh(via, "swarmnet service ps db"))
	}
}

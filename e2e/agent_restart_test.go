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

// TestE2ERepairedAfterFirewallReload removes every nftables table, as a firewall reload does. The daemon must restore
// its tables, and `events` and `cluster info` must report that.
func TestE2ERepairedAfterFirewallReload(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	c.createWeb()
	c.agree(threeNodes...)
	for seed := range uint64(8) { // the seeds select the host, the fabric and a sandbox
		began := time.Now()
		c.damage("n1", "flush-tables", seed)
		took := c.answers(web("n1"))
		c.agree("n1")
		t.Logf("answers again after %v, whole after %v", took, time.Since(began))
	}
	events := c.must("n1", "events", "--since", "10m", "--until", "0s", "--filter", "event=drift", "--format", "json")
	type event struct{ Scope, Type, Action, Name, Detail string }
	told := lines[event](t, events)
	if !slices.ContainsFunc(told, func(e event) bool {
		return e.Scope == "node" && e.Type == "node" && strings.HasPrefix(e.Detail, "published ports: ") && strings.Contains(e.Detail, "table inet swarmnet_") && strings.Contains(e.Detail, "restored")
	}) {
		t.Errorf("the events do not tell of it: %s", events)
	}
	if out := c.must("n1", "cluster", "info", "--format", "{{.Repaired}}"); strings.TrimSpace(out) == "0" {
		t.Error("no drift is counted")
	}
	c.fabricLost("n1")
}

// fabricLost unmounts the fabric of a node while its daemon is stopped. Then no process can reach that namespace,
// although in the lab the mount namespaces of tasks still have the mount. The daemon must build a new fabric.
func (c cluster) fabricLost(node string) {
	c.t.Helper()
	if err := c.Stop(node, false); err != nil {
		c.t.Fatal(err)
	}
	c.damage(node, "unmount-fabric", 0)
	if err := c.Start(c.t.Context(), node); err != nil {
		c.t.Fatal(err)
	}
	c.answers(web(node)) // the daemon has to start first
	c.agree(threeNodes...)
}

// TestE2ERepairedAfterReboot powers a node off and on. It must restore its state by itself, and publish its ports
// again.
func TestE2ERepairedAfterReboot(t *testing.T) {
	t.Parallel()
	c := up(t)
	c.createWeb()
	c.must("n2", "run", "-d", "--restart", "always", "--name", "own", "-p", "9090:80", "--", "swarmnet", "whoami")
	if err := c.Kill("n2"); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, "the daemon to answer", func() error { _, err := c.Swarmnet(t.Context(), "n2", "version"); return err })
	t.Logf("the mesh answers after %v, the node's own sandbox after another %v", c.answers(web("n2")), c.answers(fmt.Sprintf("http://%s:9090", lab.Addr("n2"))))
	if err := c.WaitFormed(t.Context(), 3, 3, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, "three tasks again", func() error {
		if n := len(c.runningTasks("n1", "web")); n != 3 {
			return fmt.Errorf("%d run", n)
		}
		return nil
	})
	c.agree(threeNodes...)
}

// TestE2EWholeClusterOffAndOn powers all nodes off and on. Everything must be as before.
func TestE2EWholeClusterOffAndOn(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	c.createWeb()
	what := func() string {
		return fmt.Sprint(c.vips("web"), c.must("n1", "service", "ls", "--format", "{{.Name}} {{.Ports}}"), c.must("n1", "network", "inspect", "app", "--format", "{{.Subnets}}"))
	}
	before := what()
	for _, n := range threeNodes {
		if err := c.Kill(n); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range threeNodes {
		if err := c.Start(t.Context(), n); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.WaitFormed(t.Context(), 3, 3, 60*time.Second); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, "three tasks again", func() error {
		if n := len(c.runningTasks("n1", "web")); n != 3 {
			return fmt.Errorf("%d run", n)
		}
		return nil
	})
	for _, n := range threeNodes {
		c.answers(web(n))
	}
	c.agree(threeNodes...)
	if after := what(); after != before {
		t.Errorf("it was\n%s\nit is\n%s", before, after)
	}
}

// TestE2EDaemonAwayForLong stops a daemon for a long time while the cluster changes. Its tasks continue, and its node
// must answer all the time. When the daemon starts again, it must catch up with the cluster before it removes
// anything, so that clients do not notice the restart either.
func TestE2EDaemonAwayForLong(t *testing.T) {
	slow(t)
	c := up(t)
	c.createWeb()
	c.must("n1", "service", "create", "--name", "old", "--replicas", "3", "--network", "app", "--publish", "8081:80", "--", "swarmnet", "whoami")
	c.must("n2", "run", "-d", "--name", "own", "--network", "bridge", "-p", "9090:80", "--", "swarmnet", "whoami")
	own := fmt.Sprintf("http://%s:9090", lab.Addr("n2"))
	c.answers(own) // run -d does not wait until the program listens
	load := c.start(lab.Outside, "probe", "load", "--rate", "50", "--duration", "10m", "--timeout", clientTimeout,
		web("n2"), own)
	for _, kill := range []bool{false, true} {
		if err := c.Stop("n2", kill); err != nil {
			t.Fatal(err)
		}
		// Tasks start and stop only on other nodes. The managers replace the tasks of n2 if its daemon was killed.
		c.must("n1", "service", "create", "-d", "--name", "new", "--replicas", "2", "--network", "app", "--publish", "8082:80", "--", "swarmnet", "whoami")
		c.must("n1", "service", "scale", "-d", "web=5")
		c.must("n1", "service", "rm", "old")
		labtest.Eventually(t, "the change to be made elsewhere", func() error {
			n := 0
			for _, r := range c.runningTasks("n1", "web") {
				if r.Node != "n2" || !kill {
					n++
				}
			}
			if n < 5 || len(c.runningTasks("n1", "new")) < 2 {
				return fmt.Errorf("%d and %d run", n, len(c.runningTasks("n1", "new")))
			}
			return nil
		})
		if err := c.Start(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		if err := c.WaitFormed(t.Context(), 3, 3, 30*time.Second); err != nil {
			t.Fatal(err)
		}
		c.answers(fmt.Sprintf("http://%s:8082", lab.Addr("n2")))
		c.agree(threeNodes...)
		if r := c.ask(1, fmt.Sprintf("http://%s:8081", lab.Addr("n2")))[0]; r.Err == "" {
			t.Error("n2 still publishes a service that was removed while its daemon was away")
		}
		// Now everything is changed back.
		c.must("n1", "service", "rm", "new")
		c.must("n1", "service", "scale", "web=3")
		c.must("n1", "service", "create", "--name", "old", "--replicas", "3", "--network", "app", "--publish", "8081:80", "--", "swarmnet", "whoami")
	}
	load.stop()
	<-load.done
	failed, all := 0, lines[probe.Reply](t, whole(load.text()))
	for _, r := range all {
		if r.Err != "" {
			failed++
			t.Errorf("%s at %s: %s", r.URL, r.At, r.Err)
		}
	}
	t.Logf("%d requests, %d failed", len(all), failed)
	if len(all) < 200 {
		t.Errorf("only %d requests were made", len(all))
	}
}

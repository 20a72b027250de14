package kernel

import (
	"fmt"
	"net"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// Twelve sandboxes with one connection each reach all of three tasks, whether they or the tasks are there first. A fair
// choice misses a task in 2.3 % of the rounds, so the test fails only if five rounds do.
func TestKernelConformanceFirstConnectionsAreSpread(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 1)
		c.service("web", "10.0.1.200")
		c.service("client", "10.0.1.201")
		tasks := []model.TaskID{"t1", "t2", "t3"}
		for i, id := range tasks {
			serve(t, c.task("web", id, 0, "app", fmt.Sprintf("10.0.1.1%d", i)), string(id), 80)
		}
		clients := 0
		first := func(tasksComeLater bool) string {
			clients++
			id := model.TaskID(fmt.Sprintf("c%d", clients))
			box := c.task("client", id, 0, "app", fmt.Sprintf("10.0.1.%d", 20+clients))
			if tasksComeLater {
				for _, task := range tasks {
					c.desire(task, model.DesireDraining)
				}
			}
			for _, task := range tasks {
				c.desire(task, model.DesireRunning)
				c.balance(0, id, box)
			}
			if n := c.balance(0, id, box); n != 0 {
				t.Errorf("a second pass changed %d things", n)
			}
			name, _ := ask(t, box, "tcp", "10.0.1.200:80")
			return name
		}
		for _, later := range []bool{false, true} {
			var answered map[string]int
			for round := 0; round < 5 && len(answered) < len(tasks); round++ {
				answered = map[string]int{}
				for i := 0; i < 12 && len(answered) < len(tasks); i++ {
					answered[first(later)]++
				}
			}
			if len(answered) < len(tasks) {
				t.Errorf("tasks come later: %v; twelve sandboxes reached %v", later, answered)
			}
		}
	})
}

// keep opens a TCP connection that lasts until the test ends.
func keep(t *testing.T, ns *kerneltest.NS, from, to string) net.Conn {
	t.Helper()
	conn, err := dial(ns, "tcp", from, to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	stillAnswer(t, conn)
	return conn
}

func stillAnswer(t *testing.T, conns ...net.Conn) {
	t.Helper()
	for _, conn := range conns {
		if _, _, err := say(conn); err != nil {
			t.Fatal(err)
		}
	}
}

// balanceBy restarts the appliers of a node with another balancer.
func (n *testNode) balanceBy(b Balancer) {
	n.mesh.Close()
	cfg := n.mesh.cfg
	cfg.Balancer = b
	n.mesh, n.vips = NewMeshApplier(cfg), NewVIPApplier(cfg)
	n.reconcile()
}

// kubernetes#90042, with the default of this kernel.
func TestKernelConformanceOneSourcePortToVIPAndTask(t *testing.T) {
	t.Parallel()
	c := newClusterOver(t, 1, func() Balancer {
		auto, err := Choose("auto", "")
		if err != nil {
			t.Fatal(err)
		}
		return auto.New(nil)
	})
	c.service("web", "10.0.1.200")
	c.service("client", "10.0.1.201")
	serve(t, c.task("web", "t1", 0, "app", "10.0.1.11"), "t1", 80)
	box := c.task("client", "c1", 0, "app", "10.0.1.20")
	c.balance(0, "c1", box)
	stillAnswer(t, keep(t, box, ":40000", "10.0.1.11:80"), keep(t, box, ":40000", "10.0.1.200:80"))
}

// kubernetes#107249. A connection also outlasts the coming and going of the second port.
func TestKernelConformanceTwoPortsWithOneTarget(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		ports := []model.PortSpec{{Published: 8082, Target: 81}, {Published: 8083, Target: 81}}
		c.service("web", "10.0.1.200", ports[0])
		serve(t, c.task("web", "t1", 1, "app", "10.0.1.11"), "t1", 81)
		older := keep(t, c.outside, ":0", "192.0.2.1:8082")
		c.service("web", "10.0.1.200", ports...)
		c.apply()
		c.settled("with two ports")
		conns := []net.Conn{older}
		for i, n := range c.nodes {
			from, to := fmt.Sprintf(":%d", 20000+i), n.under.String()
			conns = append(conns, keep(t, c.outside, from, to+":8082"), keep(t, c.outside, from, to+":8083"))
		}
		stillAnswer(t, conns...)
		c.service("web", "10.0.1.200", ports[0])
		c.apply()
		c.settled("with one port")
		stillAnswer(t, older, conns[1], conns[3], keep(t, c.outside, ":0", "192.0.2.1:8082"))
	})
}

// An older daemon has balanced virtual addresses by IPVS. A task's connection to itself outlasts the upgrade, and a
// sandbox without connections keeps nothing of IPVS.
func TestKernelIPVSLeavesSandboxes(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPVS)
	c := newClusterOver(t, 1, func() Balancer { return NewIPVS(ipvs.RoundRobin, nil) })
	c.service("web", "10.0.1.200")
	c.service("client", "10.0.1.201")
	boxes := map[model.TaskID]*kerneltest.NS{
		"t1": c.task("web", "t1", 0, "app", "10.0.1.11"), "c1": c.task("client", "c1", 0, "app", "10.0.1.20"),
	}
	serve(t, boxes["t1"], "t1", 80)
	for id, box := range boxes {
		c.balance(0, id, box)
	}
	own := keep(t, boxes["t1"], ":0", "10.0.1.200:80")
	c.nodes[0].balanceBy(portsOnlyIPVS{NewIPVS(ipvs.RoundRobin, nil)})
	for id, box := range boxes {
		if c.balance(0, id, box) == 0 || c.balance(0, id, box) != 0 {
			t.Errorf("%s: not exactly the first pass changed something", id)
		}
		stillAnswer(t, own, keep(t, box, ":0", "10.0.1.200:80"))
	}
	if left, err := services(t, boxes["c1"].Path).Observe(whatever); err != nil || len(left) > 0 {
		t.Errorf("left are %v: %v", left, err)
	}
}

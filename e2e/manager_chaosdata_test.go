package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// This file has the part of the chaos test about tasks that cannot move: those of the global service every, and those
// of the service store, which have volumes. No other task can replace them, so an outage must not end them.

// storeStart needs two seconds to stop, so that a successor that starts too early meets it.
const storeStart = witness + `trap 'sleep 2; exit' TERM; sleep 1000000 & wait`

// keptSlot is a slot that cannot move.
type keptSlot struct {
	service, node string
	volume        string // empty for the global service
	task          string // at the last quiet moment
	starts        int    // that its volume had seen then
	causes        int    // steps since then that may each replace the task
}

// createKept creates the services. The store needs containers. It avoids n1, which a restore makes another node.
func (c *chaos) createKept() {
	c.t.Helper()
	const create = "service create --network app --restart-delay 100ms --update-monitor 1s --name "
	c.must("n1", strings.Fields(create+"every --mode global -- sleep 1000000")...)
	for _, n := range c.nodes {
		c.kept = append(c.kept, &keptSlot{service: "every", node: n, causes: 1})
	}
	if _, err := exec.LookPath("busybox"); err != nil || lab.CanRunContainerd() != nil {
		c.t.Logf("no service with a volume: %v, %v", err, lab.CanRunContainerd())
		return
	}
	const image = "localhost/store:1"
	c.withImage(programImage(c.t, image, storeStart), "n2", "n3")
	c.must("n1", strings.Fields(create+"store --replicas 2 -v store-{{.Task.Slot}}:/data --pull never "+
		"--image "+image)...)
	for _, name := range []string{"store-1", "store-2"} {
		c.kept = append(c.kept, &keptSlot{service: "store", node: c.volume(name).node, volume: name, causes: 1})
	}
}

func (c *chaos) keptServices() (names []string) {
	for _, k := range c.kept {
		names = append(names, k.service)
	}
	return slices.Compact(names)
}

// mayEnd notes a step that ends the tasks of a node or of a service.
func (c *chaos) mayEnd(nodeOrService string) {
	for _, k := range c.kept {
		if k.node == nodeOrService || k.service == nodeOrService {
			k.causes++
		}
	}
}

func (c *chaos) updateKept() {
	c.t.Helper()
	name := c.keptServices()[len(c.keptServices())-1]
	c.mayEnd(name)
	c.mayEnd(name) // control may repeat a command that has succeeded
	c.control("service", "update", "-d", "--force", name)
}

// drain drains a node, or makes the drained one active again.
func (c *chaos) drain() {
	c.t.Helper()
	if node := c.drained; node != "" {
		c.drained = ""
		c.control("node", "update", "--availability", "active", node)
		return
	}
	c.drained = c.pick(threeNodes)
	c.mayEnd(c.drained)
	c.control("node", "update", "--availability", "drain", c.drained)
}

// restore makes a new cluster of a backup on n1, with the other nodes as its managers again.
func (c *chaos) restore() {
	c.t.Helper()
	c.say("restore on n1")
	file := c.backUp()
	c.must("n1", "rm", "-f", "client-n1")
	c.must("n1", "cluster", "restore", "--force", file)
	c.mayEnd("n1")
	for _, n := range []string{"n2", "n3"} {
		c.awaitNode(n, "ready")
	}
	c.mustSoon("n1", "node", "promote", "n2", "n3")
	c.mustSoon("n1", "run", "-d", "--restart", "always", "--name", "client-n1", "--network", "app", "--", "sleep", "1000000")
	c.quiet()
}

// checkKept checks that no slot has had two writers or other data, and that no task has ended without a cause.
func (c *chaos) checkKept() {
	c.t.Helper()
	running := map[string][]taskRow{}
	for _, name := range c.keptServices() {
		running[name] = c.awaitRunning(name, map[string]int{"every": len(c.nodes), "store": 2}[name])
	}
	for _, k := range c.kept {
		i := slices.IndexFunc(running[k.service], func(r taskRow) bool {
			return r.Node == k.node && strings.HasPrefix(r.Name, strings.Replace(k.volume, "-", ".", 1))
		})
		if i < 0 {
			c.t.Fatalf("%+v has left its node: %v", *k, running[k.service])
		}
		task, starts := running[k.service][i].ID, 0
		if k.volume != "" {
			labtest.Eventually(c.t, "the task to write to "+k.volume, func() error {
				starts = c.volume(k.volume).starts
				if task != k.task && starts == k.starts {
					return fmt.Errorf("it has seen %d starts", starts)
				}
				return nil
			})
		}
		if task != k.task && k.causes == 0 || starts-k.starts > k.causes {
			c.t.Fatalf("%+v was ended without a cause; %d starts:\n%s", *k, starts,
				c.must("n1", "service", "ps", "--no-trunc", k.service))
		}
		k.task, k.starts, k.causes = task, starts, 0
	}
}

package planner

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// checkSidecars fails if a sidecar should run without its owner, or apart from it.
func (c *cluster) checkSidecars() {
	for t := range c.s.Tasks() {
		v, _ := c.s.Service(t.Service)
		if v.Spec.Task.SidecarOf() == "" || !t.Wanted() {
			continue
		}
		owner, _ := c.s.Task(t.Owner)
		beside := owner.ServiceName == v.Spec.Task.SidecarOf() && (t.Node == "" || t.Node == owner.Node)
		if !beside || !owner.Wanted() || t.Desired > owner.Desired {
			c.t.Fatalf("%s is not beside %s: %q", t, owner, c.show("history", ""))
		}
	}
}

// This is TestFollowerAgreesWithRun with services that become sidecars of each other, and cease to.
func TestSidecarsFollowTheirOwners(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		c := threeNodes(t)
		h := history{t, c}
		c.do("network create tiny subnet=10.9.0.0/29")
		c.do("network create small subnet=10.9.1.0/28")
		c.putSecret(0)
		mode := h.pick("mode", "replicas=1", "replicas=3", "mode=global")
		c.do("service create a %s network=small", mode)
		for _, name := range []string{"b", "c"} {
			c.do("service create %s %s network-mode=service:a", name, mode)
			c.do("service update %s %s", name, h.setting())
		}
		for i := range rapid.IntRange(10, 50).Draw(t, "steps") {
			h.step(i + 1)
			if rapid.IntRange(0, 3).Draw(t, "change") == 0 {
				c.do("service update %s %s", h.pick("who", "a", "b", "c"), h.pick("what", "network-mode=service:a",
					"network-mode=service:b", "network-mode=own", "network-mode=none", "volume=other", "bind=/srv",
					"on-node-loss=replace", "constraint=node.hostname==n2", "reserve-cpus=2"))
			}
			switch plan := c.run().Commands; h.pick("plan", "settle", "settle", "lost", "part") {
			case "part":
				_, _ = c.propose(plan[:len(plan)/2]...)
			case "settle":
				c.settle()
				c.checkSidecars()
			}
		}
		c.advance(time.Minute)
		c.restart()
	})
}

func TestRolloutWaitsForSidecars(t *testing.T) {
	c := newCluster(t)
	for line := range strings.SplitSeq("init,node create n1,"+
		"service create web replicas=1 order=start-first,service create side network-mode=service:web image=slow,"+
		"settle,task report side.1 running,service update web env=2,advance 1m", ",") {
		c.do("%s", line)
	}
	if len(c.serving()) != 1 {
		t.Errorf("no task has its sidecar: %q", c.show("history", ""))
	}
}

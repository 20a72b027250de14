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

// away returns the time that the cluster is without managers. It exceeds the time after which tasks of an absent node
// are replaced.
func away() time.Duration { return time.Duration(number("SWARMNET_AWAY", 6)) * time.Second }

// TestE2ENoFailedRequestWhileTasksComeAndGo shows that changes in a cluster do not affect the clients of a service,
// whichever node they use, over existing and over new connections.
func TestE2ENoFailedRequestWhileTasksComeAndGo(t *testing.T) {
	slowAlone(t, "its clients use both cores")
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 2)
	f := c.floodAll(8080, three...)
	f.during("2 → 20 tasks", func() { c.must("n1", "service", "scale", "web=20") })
	f.during("20 → 2 tasks", func() { c.must("n2", "service", "scale", "web=2") })
	f.during("2 → 10 tasks", func() { c.must("n3", "service", "scale", "web=10") })
	f.during("a node is drained", func() {
		c.must("n1", "node", "update", "--availability", "drain", "n3")
		c.spread("web", 10, func(onN3 int) bool { return onN3 == 0 })
	})
}

func TestE2ENoFailedRequestWhileAllTasksAreReplaced(t *testing.T) {
	long(t)
	flags := []string{"--update-monitor", "100ms", "--update-parallelism", strconv.Itoa(labtest.Load(5))}
	managers := 3
	if emulated() { // it stalls for seconds, which breaks a quorum
		managers = 1
	}
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: managers, Workers: 3 - managers}), t}
	c.must("n1", "cluster", "update", "--node-down-after", labtest.Patience(4*time.Second).String())
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, labtest.Load(10), flags...)
	f := c.floodAll(8080, three...)
	for _, order := range []string{"start-first", "stop-first"} {
		before := c.runningTasks("n1", "web")
		f.during(order, func() {
			c.must(three[managers/2], "service", "update", "web", "--force", "--update-order", order)
		})
		after := fmt.Sprint(ids(c.runningTasks("n1", "web")))
		for _, r := range before {
			if strings.Contains(after, r.ID) {
				t.Errorf("%s: %s was not replaced", order, r.Name)
			}
		}
	}
}

// TestE2ENoFailedRequestWithoutDaemons shows that clients do not notice the absence of daemons and managers, because
// the state in the kernel remains. That holds even if the disk has older assignments than the kernel, as n1's has.
func TestE2ENoFailedRequestWithoutDaemons(t *testing.T) {
	slowAlone(t, "its clients use both cores")
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.bash("n1", "until mkdir "+c.Dir()+"/n1/data/agent/assignments.tmp; do sleep .1; done") // every save fails
	c.createWhoami("web", 8080, 6)
	f := c.floodAll(8080, three...)
	for _, n := range three {
		f.during("kill -9 and restart of the daemon of "+n, func() {
			if err := c.Stop(n, true); err != nil {
				t.Fatal(err)
			}
			if err := c.Start(t.Context(), n); err != nil {
				t.Fatal(err)
			}
			if err := c.WaitFormed(t.Context(), 3, 3, 30*time.Second); err != nil {
				t.Fatal(err)
			}
		})
	}
	f.during(fmt.Sprintf("no manager at all for %v", away()), func() {
		for _, n := range three {
			if err := c.Stop(n, false); err != nil {
				t.Fatal(err)
			}
		}
		until := time.After(away())
		f.reach(f.tallies(), f.each)
		<-until
		for _, n := range three {
			if err := c.Start(t.Context(), n); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.WaitFormed(t.Context(), 3, 3, 30*time.Second); err != nil {
			t.Fatal(err)
		}
	})
}

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// largePatience bounds each wait in a cluster whose daemons saturate the machine.
const largePatience = 10 * time.Minute

// TestE2ELargeCluster forms a cluster, serves a global service through every node, and loses a twentieth of the nodes.
// `make e2e SUITE=large` runs it with 200 nodes.
func TestE2ELargeCluster(t *testing.T) {
	slowAlone(t, "its daemons load the machine")
	count, err := strconv.Atoi(cmp.Or(os.Getenv("SWARMNET_NODES"), "20"))
	if err != nil || count < 20 {
		t.Fatalf("SWARMNET_NODES=%q: expected a number from 20", os.Getenv("SWARMNET_NODES"))
	}
	last := time.Now()
	reached := func(what string) {
		t.Logf("%s after %v", what, time.Since(last).Round(100*time.Millisecond))
		last = time.Now()
	}
	c, nodes := upMany(t, count)
	reached(fmt.Sprint(count, " nodes have formed"))

	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "--network", "app", "-p", "8080:80",
		"--", "swarmnet", "whoami")
	reached("the global service has converged")
	c.servesThrough(nodes)
	reached("every node serves")
	c.namesOnly(nil)
	reached("doctor has found no fault")

	lost := append([]string{"n2"}, nodes[count-count/20+1:]...) // a manager, and the last workers
	// They vanish together, although a busy machine ends their processes slowly.
	for _, n := range lost {
		c.succeeds(c.Cut(n))
	}
	for _, n := range lost {
		c.succeeds(c.Kill(n))
	}
	nodes = slices.DeleteFunc(nodes, func(n string) bool { return slices.Contains(lost, n) })
	labtest.Within(t, largePatience, "only the lost nodes to be down", func() error {
		states, err := c.Swarmnet(t.Context(), "n1", "node", "ls", "--format", "{{.Status}}")
		ready, down := strings.Count(states, "Ready"), strings.Count(states, "Down")
		if err != nil || ready != len(nodes) || down != len(lost) {
			return fmt.Errorf("%d are ready and %d down: %v", ready, down, err)
		}
		return nil
	})
	reached(fmt.Sprint(len(lost), " lost nodes are down"))
	c.servesThrough(nodes)
	reached("every other node serves")
	c.namesOnly(lost)
	reached("doctor has named the lost nodes")
}

// servesThrough waits until a round of requests through all these nodes has no failure.
func (c cluster) servesThrough(nodes []string) {
	c.t.Helper()
	var urls []string
	for _, n := range nodes {
		urls = append(urls, web80(n, 8080))
	}
	labtest.Within(c.t, largePatience, "requests through every node to succeed", func() error {
		tasks := map[string]bool{}
		replies := c.ask(5*len(urls), urls...)
		for _, r := range replies {
			if r.Err != "" {
				return fmt.Errorf("%s: %s", r.URL, r.Err)
			}
			tasks[r.Answer.Task] = true
		}
		c.t.Logf("%d tasks have answered %d requests", len(tasks), len(replies))
		return nil
	})
}

// namesOnly runs doctor once. It must examine all other nodes, and find faults only with these.
func (c cluster) namesOnly(nodes []string) {
	c.t.Helper()
	all, _ := c.look("n1", "doctor")
	var faulty []string
	for _, v := range all {
		if v.Verdict == "wrong" {
			faulty = append(faulty, v.Object)
		}
		expected := v.Verdict == "wrong" && slices.Contains(nodes, v.Object)
		if !expected && (v.Verdict == "wrong" || v.Check == "checkup") {
			c.t.Errorf("doctor: %+v", v)
		}
	}
	if len(all) == 0 || !slices.Equal(faulty, nodes) {
		c.t.Errorf("doctor has %d findings and faults of %v, want faults of %v", len(all), faulty, nodes)
	}
}

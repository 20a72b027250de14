package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// signsOfLoss are the messages with which a daemon logs that it has lost or renewed a member, a session or a leader.
var signsOfLoss = []string{
	"gossip member lost", "session ended", "session with a manager", "this manager is the leader",
	"the data path does not reach a node",
}

// lostNothing fails the test if a node has logged a sign of a loss.
func (c cluster) lostNothing(nodes []string, logged func(node string) string) {
	c.t.Helper()
	for _, n := range nodes {
		for line := range strings.Lines(logged(n)) {
			for _, sign := range signsOfLoss {
				if strings.Contains(line, sign) {
					c.t.Errorf("%s: %s", n, line)
				}
			}
		}
	}
}

// upMany returns a cluster with three managers once its nodes have met, because until then they keep the machine busy.
func upMany(t *testing.T, count int) (cluster, []string) {
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, Workers: count - 3}), t}
	var nodes []string
	for i := range count {
		nodes = append(nodes, fmt.Sprint("n", i+1))
	}
	labtest.Within(t, largePatience, "all nodes to have met by gossip", func() error {
		for _, n := range nodes {
			text, err := os.ReadFile(c.Log(n))
			met := strings.Count(string(text), "gossip member joined") - strings.Count(string(text), signsOfLoss[0])
			if err != nil || met != count-1 {
				return fmt.Errorf("%s has met %d: %v", n, met, err)
			}
		}
		return nil
	})
	return c, nodes
}

func TestE2EFortyNodes(t *testing.T) {
	slowAlone(t, "forty daemons load the machine")
	const count = 40
	c, nodes := upMany(t, count)
	logged := c.logsSince(nodes)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.must("n1", "service", "create", "--detach", "--name", "web", "--mode", "global", "--network", "app",
		"-p", "8080:80", "--", "swarmnet", "whoami")
	c.awaitRunning("web", count)
	old := c.runningTasks("n1", "web")
	c.must("n1", "service", "update", "--detach", "--update-parallelism", "5", "--env-add", "VERSION=2", "web")
	labtest.Eventually(t, "all tasks to be replaced", func() error {
		fresh := slices.DeleteFunc(c.runningTasks("n1", "web"), func(r taskRow) bool {
			return slices.ContainsFunc(old, func(o taskRow) bool { return o.ID == r.ID })
		})
		if len(old) != count || len(fresh) != count {
			return fmt.Errorf("%d of %d are", len(fresh), len(old))
		}
		return nil
	})
	c.answers(web80("n40", 8080))
	c.lostNothing(nodes, logged)

	t.Log("real losses show these signs")
	for _, n := range threeNodes {
		if text, _ := os.ReadFile(c.Log(n)); strings.Count(string(text), "this manager is the leader") >
			strings.Count(string(text), "no longer the leader") {
			c.succeeds(c.Cut(n))
		}
	}
	labtest.Eventually(t, "all signs of a loss", func() error {
		var all strings.Builder
		for _, n := range nodes {
			all.WriteString(logged(n))
		}
		for _, sign := range signsOfLoss {
			if !strings.Contains(all.String(), sign) {
				return fmt.Errorf("no node has logged %q", sign)
			}
		}
		return nil
	})
}

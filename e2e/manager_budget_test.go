package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/model"
)

func TestE2EAboveTheBudgetIsRefused(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}
	c.must("n1", "cluster", "update", "--memory-budget", "320m")
	create := "service create -d --name big --constraint node.hostname==none --replicas "
	large := " --env K=" + strings.Repeat("x", 100_000)
	figure := []string{"MiB of each manager's memory", "its budget is 320 MiB", "the largest service is big"}
	c.refused("n1", 1, figure, strings.Fields(create+"100000 -- true")...)
	c.refused("n1", 1, figure, strings.Fields(create+"5000"+large+" -- true")...)
	c.must("n1", strings.Fields(create+"5"+large+" -- true")...)
	c.refused("n1", 1, figure, "service", "scale", "-d", "big=5000")
	c.printsSoon("0/5", "service", "ls")
}

func TestE2EBudgetCanBeChanged(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 0)
	create := []string{"service", "create", "-d", "--replicas", "500", "--constraint", "node.name==x", "--", "true"}
	c.must("n1", "cluster", "update", "--memory-budget", "16m")
	c.refused("n1", 1, []string{"its budget is 16 MiB", "--memory-budget"}, create...)
	c.must("n1", "cluster", "update", "--memory-budget", "1g")
	c.must("n1", create...)
}

func TestE2ENearlyFullBudgetWarns(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 0)
	c.must("n1", strings.Fields("cluster update --memory-budget 16m --task-history-limit 1600")...)
	c.printsSoon(`"MemoryWarning":""`, "cluster", "info", "--format", "{{json .}}")
	c.must("n1", strings.Fields("service create -d --name big --restart-max-attempts 99999 -- sleep 1d")...)
	for _, line := range []string{"cluster info", "cluster info --format json", "doctor"} {
		c.printsSoon("the largest service is big", strings.Fields(line)...)
	}
	c.awaitMetrics([]string{"n1"}, "cluster_memory_budget_bytes = 16777216", "cluster_memory_need_bytes > 13421772")
	c.must("n1", "cluster", "update", "--memory-budget", "0")
	c.printsSoon(`"MemoryWarning":""`, "cluster", "info", "--format", "{{json .}}")
}

func TestE2EBudgetFollowsTheCgroup(t *testing.T) {
	long(t)
	c, _ := cappedHost(t, model.Limits{MemoryBytes: 1000 << 20})
	c.must("n1", "cluster", "init")
	c.printsSoon(" of 600 MiB", "cluster", "info")
}

// TestE2EFullBudgetFits fills the budget with tasks and their history, and restarts the manager. No node takes them.
func TestE2EFullBudgetFits(t *testing.T) {
	slowAlone(t, "the peak of memory depends on CPU time for the garbage collector")
	for _, size := range []struct{ replicas, env int }{{5600, 1}, {720, 100_000}} {
		t.Run(fmt.Sprint(size.replicas), func(t *testing.T) {
			c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}
			c.must("n1", "cluster", "update", "--memory-budget", "320m")
			c.must("n1", "network", "create", "-d", "overlay", "--subnet", "10.64.0.0/15", "app")
			c.must("n1", strings.Fields(fmt.Sprintf("service create -d --name big --network app --replicas %d "+
				"--constraint node.hostname==none --update-parallelism 0 --env K=%s -- true",
				size.replicas, strings.Repeat("x", size.env)))...)
			c.refused("n1", 1, []string{"budget"}, "service", "scale", "-d", fmt.Sprint("big=", size.replicas*11/10))
			if t.Failed() {
				return
			}
			const history = 5
			for round := range 1 + history {
				if round > 0 {
					c.must("n1", "service", "update", "-d", "--force", "big")
				}
				labtest.Eventually(t, "the tasks to be stored", func() error {
					out, err := c.Swarmnet(t.Context(), "n1", "service", "ps", "-q", "big")
					if got := len(strings.Fields(out)); got != size.replicas*(round+1) {
						return fmt.Errorf("%d tasks in round %d, %v", got, round, err)
					}
					return nil
				})
			}
			c.peakBelow(512)
			c.succeeds(c.Stop("n1", true))
			c.startDaemon("n1")
			c.mustSoon("n1", "service", "rm", "big")
			c.mustSoon("n1", "network", "rm", "app") // after the last task
			c.peakBelow(512)
		})
	}
}

// peakBelow checks the most memory that the daemon of n1 has had since its start.
func (c cluster) peakBelow(mebibytes int) {
	c.t.Helper()
	nodes, err := c.Nodes()
	c.succeeds(err)
	out := c.sh("n1", fmt.Sprintf("awk '/VmHWM/ { printf $2 }' /proc/%d/status", nodes[0].Daemon.PID))
	kibibytes, err := strconv.Atoi(out)
	c.succeeds(err)
	c.t.Logf("peak: %d MiB", kibibytes>>10)
	if kibibytes>>10 >= mebibytes {
		c.t.Errorf("the manager has needed %d MiB or more", mebibytes)
	}
}

package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/model"
)

// do runs one line of a script, which may be refused.
func (c *cluster) do(format string, values ...any) {
	d := datadriven.TestData{}
	var err error
	if d.Cmd, d.CmdArgs, err = datadriven.ParseLine(fmt.Sprintf(format, values...)); err != nil {
		c.t.Fatal(err)
	}
	c.command(&d)
}

func threeNodes(t *rapid.T) *cluster {
	c := newCluster(t)
	for line := range strings.SplitSeq("init,node create n1,node create n2,node create n3", ",") {
		c.do("%s", line)
	}
	return c
}

func (c *cluster) tasksOf(name string) (model.Service, []model.Task) {
	v, _ := c.s.ServiceByName(name)
	return v, slices.Collect(c.s.TasksByService(v.ID))
}

// Whatever fails, a job keeps its limit, repeats no success, and ends when its tasks do.
func TestRandomJobs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c, most := threeNodes(t), rapid.IntRange(1, 3).Draw(t, "max-concurrent")
		c.do("service create job mode=replicated-job replicas=5 max-concurrent=%d", most)
		succeeded := map[[2]uint64]model.TaskID{} // by run and slot
		check := func() {
			v, tasks := c.tasksOf("job")
			running := 0
			for _, task := range tasks {
				key := [2]uint64{v.Update.SpecVersion, uint64(task.Slot)}
				if first := succeeded[key]; task.Wanted() && first != "" {
					t.Fatalf("%s runs after %s has succeeded", task, first)
				}
				if task.Status.State == model.TaskComplete && task.SpecVersion >= v.Update.SpecVersion {
					succeeded[key] = task.ID
				}
				if task.Status.State == model.TaskRunning && !c.s.Lost(task) {
					running++
				}
			}
			if running > most {
				t.Fatalf("%d tasks run: %v", running, tasks)
			}
		}
		for i := range rapid.IntRange(0, 30).Draw(t, "steps") {
			slot, node := rapid.IntRange(1, 5).Draw(t, "slot"), rapid.IntRange(1, 3).Draw(t, "node")
			c.do("%s", rapid.SampledFrom([]string{
				fmt.Sprintf("task report job.%d complete", slot), fmt.Sprintf("task report job.%d failed", slot),
				fmt.Sprintf("node update n%d availability=drain", node), fmt.Sprintf("node lost n%d", node),
				fmt.Sprintf("node update n%d availability=active", node), fmt.Sprintf("node up n%d", node),
				fmt.Sprintf("service update job env=%d", i), fmt.Sprintf("service update job monitor=%ds", i),
				"advance 20s", "restart",
			}).Draw(t, "step"))
			c.do("advance 3s")
			check()
		}
		for node := 1; node <= 3; node++ {
			c.do("node up n%d", node)
			c.do("node update n%d availability=active", node)
		}
		for range 5 {
			c.do("advance 1m")
			for slot := 1; slot <= 5; slot++ {
				c.do("task report job.%d complete", slot)
			}
			check()
		}
		v, tasks := c.tasksOf("job")
		if st := orchestrator.Status(v, tasks, slices.Collect(c.s.Nodes())); !st.Converged || st.Completed != 5 {
			t.Fatalf("the job has not ended: %+v, %v", st, tasks)
		}
	})
}

// No sequence of images that never arrive stops a task, and a good one ends the update.
func TestRandomPulls(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		c := threeNodes(t)
		shape := rapid.SampledFrom([]string{
			"replicas=4", "replicas=3 publish=80:80@host max-per-node=1", "replicas=3 reserve-cpus=3",
			"replicas=2 volume=data", "mode=global replicas=0 publish=80:80@host",
		}).Draw(t, "shape")
		c.do("service create web %s", shape)
		c.do("service update web image=good restart-delay=5s")
		c.do("advance 1m")
		serving := func() (ids []model.TaskID) {
			_, tasks := c.tasksOf("web")
			for _, task := range tasks {
				if task.Wanted() && task.Status.State == model.TaskRunning {
					ids = append(ids, task.ID)
				}
			}
			return ids
		}
		first := serving()
		for i := range rapid.IntRange(1, 8).Draw(t, "updates") {
			pick := func(words ...string) string { return rapid.SampledFrom(words).Draw(t, "word") }
			c.do("service update web image=%s env=%d parallelism=%s on-failure=%s order=%s", pick("slow", "missing"), i,
				pick("0", "1"), pick("pause", "continue", "rollback"), pick("stop-first", "start-first"))
			c.do("advance %s", pick("0s", "3s", "1m"))
			if now := serving(); len(now) == 0 || !slices.Equal(now, first) {
				t.Fatalf("%v serve in place of %v", now, first)
			}
		}
		c.do("service update web image=better order=stop-first")
		c.do("advance 2m")
		v, tasks := c.tasksOf("web")
		if st := orchestrator.Status(v, tasks, slices.Collect(c.s.Nodes())); int(st.Updated) != len(first) ||
			v.Update.State != model.UpdateCompleted {
			t.Fatalf("the update has not ended: %+v, %v", st, tasks)
		}
	})
}

package planner

import (
	"testing"

	"github.com/swarmnet/swarmnet/manager/state"
)

func TestFirstUseAwaitsTheListsOfVolumes(t *testing.T) {
	c := newCluster(t)
	for _, line := range []string{"init", "node create n1", "node create n2"} {
		c.do("%s", line)
	}
	n, _ := c.s.Node(nodeID("n2"))
	must(c.propose(state.OpenSession{Node: n.ID, Description: n.Description, HasVolumes: true}))
	c.do("service create db replicas=1 volume=data")
	c.plan()
	c.do("volume data on=n2 by=db.1")
	must(c.propose(state.ReportVolumes{Node: n.ID, Epoch: n.Epoch, Complete: true}))
	c.plan()
	if _, tasks := c.tasksOf("db"); len(tasks) != 1 || tasks[0].Node != n.ID {
		t.Errorf("the tasks are %v, and the data is on n2", tasks)
	}
}

package planner

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

func TestLargePlanComesInParts(t *testing.T) {
	testenv.Heavy(t)
	const replicas = commands + 100
	c := big(t, 1, replicas, 2)
	for plans := 1; ; plans++ {
		r := c.run()
		if len(r.Commands) > 2*commands || plans > 10 {
			t.Fatalf("plan %d has %d commands", plans, len(r.Commands))
		}
		if _, err := c.propose(r.Commands...); err != nil {
			t.Fatal(err)
		}
		if r.Complete {
			break
		}
	}
	assigned := 0
	for task := range c.s.Tasks() {
		if task.Status.State == model.TaskAssigned {
			assigned++
		}
	}
	if assigned != replicas || c.s.TaskCount() != replicas {
		t.Errorf("after a complete plan, %d of %d tasks have a node, want %d", assigned, c.s.TaskCount(), replicas)
	}
}

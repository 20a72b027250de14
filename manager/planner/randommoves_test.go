package planner

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// Drains, shutdowns and updates follow each other faster than tasks start. One node is always available.
func TestMovesKeepReplicasRunning(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t)
		h := history{t, c}
		c.do("init")
		for i := range 4 {
			c.do("node create n%d", i+1)
		}
		replicas := rapid.IntRange(1, 5).Draw(t, "replicas")
		order := h.pick("order", "start-first", "stop-first")
		c.do("service create web publish=80:80 parallelism=1 replicas=%d order=%s %s", replicas, order,
			h.pick("kind", "", "image=good"))
		services := rapid.IntRange(1, 3).Draw(t, "services")
		for i := range services - 1 {
			c.do("service create side%d network-mode=service:web %s", i, h.pick("kind", "", "image=good"))
		}
		c.settle()
		least := replicas
		if order == "stop-first" {
			least--
		}
		updated := false
		for range rapid.IntRange(10, 80).Draw(t, "steps") {
			switch step := h.pick("step", "node", "node", "agents", "acks", "time", "update"); {
			case step == "node":
				c.do(h.pick("event", "node update %s availability=drain", "node update %s availability=active",
					"node stops %s host", "node up %s", "node reports %s data-path", "node reports %s disk",
					"node reports %s"), h.pick("node", "n1", "n2", "n3"))
			case step == "time":
				c.do("pass 21s")
			case step == "update" && !updated:
				updated = true
				c.do("service update web env=2")
			case step != "update":
				c.do("%s", step)
			}
			c.plan()
			c.checkSidecars()
			if len(c.serving()) < least {
				t.Fatalf("fewer than %d slots serve: %q", least, c.show("history", ""))
			}
		}
		c.advance(time.Minute)
		for _, task := range c.serving() {
			n, _ := c.s.Node(task.Node)
			v, _ := c.s.Service(task.Service)
			if c.s.CheckFit(task, n) != nil || c.s.Shared().CutOff(&n, &v) || task.SpecVersion != v.SpecVersion {
				t.Fatalf("%s is left: %q", task, c.show("history", ""))
			}
		}
		if tasks := c.show("tasks", ""); len(tasks) != services*replicas || len(c.serving()) != replicas {
			t.Fatalf("the tasks are %q", tasks)
		}
	})
}

// serving returns a task of each slot that takes connections.
func (c *cluster) serving() map[uint32]model.Task {
	slots := map[uint32]model.Task{}
	for t := range c.s.Tasks() {
		whole := t.Owner == "" && !c.s.Shared().LacksSidecar(t.Service, t.ID)
		if t.Wanted() && t.Status.State == model.TaskRunning && whole {
			slots[t.Slot] = t
		}
	}
	return slots
}

// Services compete for the nodes that are left, and the planners must still come to rest.
func TestFollowerAgreesUnderConditions(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		h := history{t, threeNodes(t)}
		h.c.do("network create tiny subnet=10.9.0.0/29")
		h.c.do("network create small subnet=10.9.1.0/28")
		h.c.putSecret(0)
		for _, name := range []string{"a", "b", "c"} {
			h.create(name)
		}
		for i := range rapid.IntRange(3, 12).Draw(t, "steps") {
			h.c.settle()
			h.c.do("node reports %s %s", h.pick("node", "n1", "n2", "n3"), h.pick("part", "", "", "disk", "data-path"))
			h.c.do("pass 21s")
			h.c.plan()
			h.step(i + 1)
		}
	})
}

package planner

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A new secret begins an update, which pauses. Through crashes, drains and outages, each slot keeps its version.
func TestSlotsKeepTheirVersionsWhileAnUpdateIsPaused(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t)
		h := history{t, c}
		c.do("init history=%s", h.pick("history", "0", "5"))
		c.doAll("node create n1; node create n2; node create n3; network create app")
		c.putSecret(0)
		c.do("service create web replicas=4 image=good network=app secret=s parallelism=1 %s", h.pick("kind",
			"", "order=start-first", "keep-addresses=yes", "volume=data", "on-node-loss=fence fence-after=5s"))
		c.settle()
		secretOf := func() map[uint32]model.SecretID {
			versions := map[uint32]model.SecretID{}
			for slot, task := range c.serving() {
				versions[slot] = task.Spec.Secrets[0].Version
			}
			return versions
		}
		for version := range rapid.IntRange(1, 3).Draw(t, "updates") { // so the first version is no rollback target
			c.putSecret(version + 1)
			c.pauseUpdate(rapid.IntRange(0, 2).Draw(t, "slots that succeed"))
		}
		c.advance(time.Minute)
		want := secretOf()
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			c.upset(h)
			c.plan()
		}
		for _, node := range []string{"n1", "n2", "n3"} {
			c.do("node update %s availability=active", node)
			c.do("node up %s", node)
		}
		c.advance(10 * time.Minute)
		if got := secretOf(); fmt.Sprint(got) != fmt.Sprint(want) || len(got) != 4 {
			t.Fatalf("the slots have %v instead of %v: %q", got, want, c.show("history", ""))
		}
		secret, _ := c.s.SecretByName(model.KindSecret, "s")
		for slot, version := range want {
			if _, kept := secret.Version(version); !kept {
				t.Fatalf("the secret of slot %d is gone", slot)
			}
		}
	})
}

// The secrets may be pruned after a task has ended, and before its slot has another.
func TestEndedTaskKeepsTheSecretOfItsSlot(t *testing.T) {
	c := newCluster(t)
	c.doAll("init history=5; node create n1; network create app")
	c.putSecret(0)
	c.do("service create web replicas=3 image=good network=app secret=s parallelism=1")
	c.settle()
	c.putSecret(1) // it is neither the latest version nor the rollback target
	c.pauseUpdate(1)
	c.putSecret(2)
	c.pauseUpdate(0)
	c.advance(time.Minute)
	between := model.SecretID(model.DeriveID("1"))
	slots := func() (out []uint32) {
		for slot, task := range c.serving() {
			if task.Spec.Secrets[0].Version == between {
				out = append(out, slot)
			}
		}
		slices.Sort(out)
		return out
	}
	before := slots()
	for _, slot := range before {
		c.do("task report %s failed", c.serving()[slot].ID)
	}
	if _, err := c.propose(state.PruneSecrets{}); err != nil {
		t.Fatal(err)
	}
	c.advance(time.Minute)
	if len(before) == 0 || !slices.Equal(slots(), before) {
		t.Errorf("the slots %v had that version, and now %v have: %q", before, slots(), c.show("history", ""))
	}
}

// pauseUpdate lets the update of web run until a task fails after some have succeeded.
func (c *cluster) pauseUpdate(succeed int) {
	for range 100 {
		c.plan()
		v, tasks := c.tasksOf("web")
		starts := slices.DeleteFunc(tasks, func(t model.Task) bool {
			return t.SpecVersion != v.SpecVersion || t.Desired != model.DesireRunning
		})
		if len(starts) > succeed {
			last := slices.MaxFunc(starts, func(a, b model.Task) int { return int(a.Meta.Created - b.Meta.Created) })
			c.do("task report %s failed", last.ID)
			c.plan()
			return
		}
		c.agents()
		c.acks()
	}
	c.t.Fatal("the update does not get on: ", c.show("history", ""))
}

// upset takes one random step that may end tasks of web.
func (c *cluster) upset(h history) {
	switch step := h.pick("step", "node", "node", "crash", "agents", "acks", "time"); step {
	case "node":
		c.do(h.pick("event", "node update %s availability=drain", "node update %s availability=active",
			"node stops %s host", "node lost %s", "node up %s", "node reaches %s n1 n2 n3"), h.pick("node", "n1", "n2", "n3"))
	case "crash":
		if task, runs := c.serving()[rapid.Uint32Range(1, 4).Draw(h.t, "slot")]; runs {
			c.do("task report %s failed", task.ID)
		}
	case "time":
		c.do("pass 21s")
	default:
		c.do("%s", step)
	}
}

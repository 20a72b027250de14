package planner

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/model"
)

// Constraints and labels change amid faults. Afterwards, a last change replaces exactly the tasks that it excludes.
func TestConstraintsReplaceOnlyTheTasksThatTheyExclude(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t)
		h := history{t, c}
		c.doAll("init history=5; node create n1; node create n2; node create n3; network create app")
		c.do("service create web replicas=4 image=good network=app parallelism=1 %s",
			h.pick("kind", "", "order=start-first", "keep-addresses=yes"))
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			switch h.pick("change", "constraint", "label", "fault", "fault") {
			case "constraint":
				c.do("service update web constraint=%s", h.pick("constraint",
					"node.labels.zone==a", "node.labels.zone!=a", "node.hostname!=n1", "node.hostname==n4"))
			case "label":
				c.do("node update %s label=zone:%s", h.pick("node", "n1", "n2", "n3"), h.pick("zone", "a", "b"))
			default:
				c.upset(h)
			}
			c.plan()
		}
		for _, node := range []string{"n1", "n2", "n3"} {
			c.do("node update %s availability=active", node)
			c.do("node up %s", node)
		}
		c.do("service update web constraint=node.hostname!=n5")
		c.advance(10 * time.Minute)
		before := c.serving()
		c.do("service update web constraint=node.hostname!=n2")
		c.advance(10 * time.Minute)
		v, _ := c.tasksOf("web")
		if st := orchestrator.StatusIn(c.s, v); len(before) != 4 || st.Updated != 4 || v.Update.State != model.UpdateCompleted {
			t.Fatalf("the update is %s, with %+v: %q", v.Update.State, st, c.show("history", ""))
		}
		for slot, now := range c.serving() {
			excluded := before[slot].Node == nodeID("n2")
			if now.Node == nodeID("n2") || excluded == (now.ID == before[slot].ID) {
				t.Fatalf("slot %d had %s, and has %s", slot, before[slot], now)
			}
		}
	})
}

package planner

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

func TestANodeOnASlowLineHasLongerToReconnect(t *testing.T) {
	cases := map[time.Duration]time.Duration{0: 4 * time.Second, time.Second: 10 * time.Second}
	for roundTrip, downAfter := range cases {
		c := newCluster(t)
		for _, line := range []string{"init", "node create n1", "node create n2", "node create n3"} {
			c.do("%s", line)
		}
		c.advance(time.Minute)
		n, _ := c.s.Node(nodeID("n2"))
		n.Description.RoundTrip = roundTrip
		must(c.propose(state.OpenSession{Node: n.ID, Manager: n.ID, Description: n.Description}))
		c.do("node lost n2")
		c.advance(downAfter - time.Second)
		before, _ := c.s.Node(n.ID)
		c.advance(2 * time.Second)
		after, _ := c.s.Node(n.ID)
		if before.Status.State != model.NodeDisconnected || after.Status.State != model.NodeDown {
			t.Errorf("at a round trip of %v, it is %s and then %s around %v",
				roundTrip, before.Status.State, after.Status.State, downAfter)
		}
	}
}

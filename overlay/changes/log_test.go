package changes

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Since returns false for a step that is not the previous one. Then everything must be computed again.
func TestSinceKnowsTheStepBeforeAlone(t *testing.T) {
	var log, other Log
	set := model.EmptyAssignmentSet()
	first := log.Next(set, gossip.View{})
	second := log.Next(set, gossip.View{})
	third := log.Next(set, gossip.View{})
	for _, c := range []struct {
		from *Step
		ok   bool
	}{{nil, false}, {first, false}, {second, true}, {third, true}, {other.Next(set, gossip.View{}), false}} {
		if _, ok := third.Since(c.from); ok != c.ok {
			t.Errorf("since %v: %v", c.from, ok)
		}
	}
}

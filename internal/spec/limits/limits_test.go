package limits

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestSpecAboveALimitMayStayButNotGrow(t *testing.T) {
	above := func(n int) Sizes {
		return Service(model.ServiceSpec{Networks: make([]model.NetworkAttachment, maxNetworks+n)})
	}
	for _, c := range []struct {
		old, next Sizes
		ok        bool
	}{{nil, above(0), true}, {nil, above(1), false}, {above(5), above(5), true}, {above(5), above(6), false}} {
		if err := c.next.CheckUpdate(c.old); (err == nil) != c.ok {
			t.Errorf("from %v to %v: %v", c.old, c.next, err)
		}
	}
}

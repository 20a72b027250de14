package local

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestBridgeGetsIPv6OnceWhileItIsUnused(t *testing.T) {
	id, six := model.PredefinedNetworkID(model.DriverBridge), env()
	six.IPv6Only = true
	unused := New(env())
	set := model.AssignmentSet{Tasks: map[model.TaskID]model.Task{"t": {ID: "t", Service: "s"}}}
	used, _ := unused.BridgeTasks(set, true)
	for name, c := range map[string]struct {
		s    State
		want int
	}{
		"with IPv4":  {unused.Predefine(env()), 1},
		"in use":     {used.Predefine(six), 1},
		"unused":     {unused.Predefine(six), 2},
		"next start": {New(six).Predefine(six), 2},
	} {
		if got := c.s.Networks[id].Subnets; len(got) != c.want {
			t.Errorf("%s: the bridge has %v", name, got)
		}
	}
}

package agent

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func TestOrphans(t *testing.T) {
	set := model.EmptyAssignmentSet()
	set.Self = "n1"
	for id, ep := range map[model.EndpointID]model.Endpoint{
		"left": {Task: "gone", Node: "n1"}, "used": {Task: "there", Node: "n1"},
		"task's": {Task: "t1", Node: "n1", Service: "web"}, "task's own": {Task: "t2", Node: "n1"}, "theirs": {Task: "x", Node: "n2"},
	} {
		set.Endpoints[id] = model.PeerEndpoint{Endpoint: ep}
	}
	set.Tasks["t2"] = model.Task{ID: "t2", Node: "n1", Service: "web"} // a user has connected it to a network that its service is not on
	used := func(id model.TaskID, _ model.NetworkID) bool { return id == "there" }
	o, t0 := unusedEndpoints{}, time.Unix(0, 0)
	if got := o.dueForRelease(set, used, t0); len(got) != 0 {
		t.Errorf("at once: %v", got)
	}
	if got := o.dueForRelease(set, used, t0.Add(unusedEndpointTimeout)); len(got) != 1 || got[0].Task != "gone" {
		t.Errorf("after a while: %v", got)
	}
	if got := o.dueForRelease(set, used, t0.Add(unusedEndpointTimeout+time.Second)); len(got) != 0 {
		t.Errorf("again at once: %v", got)
	}
	delete(set.Endpoints, "left")
	o.dueForRelease(set, used, t0)
	if len(o) != 0 {
		t.Errorf("remembered: %v", o)
	}
}

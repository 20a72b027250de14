package local

import (
	"maps"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// Merge does not modify the managers' assignments, so that changes of the node's own sandboxes on their networks are
// noticed.
func TestMergeChangesNothingThatItIsGiven(t *testing.T) {
	cluster := model.EmptyAssignmentSet()
	cluster.Self = "n1"
	cluster.Endpoints["e1"] = model.PeerEndpoint{Endpoint: model.Endpoint{ID: "e1", Task: "box", Node: "n1", Network: "span"}}
	before := maps.Clone(cluster.Endpoints)
	task := func(state model.TaskState) Fragment {
		return Fragment{Tasks: map[model.TaskID]model.Task{"box": {ID: "box", ServiceName: "box", Status: model.TaskStatus{State: state}, Networks: on("span", "mine").Networks}},
			Endpoints: map[model.EndpointID]model.PeerEndpoint{"e2": {Endpoint: model.Endpoint{ID: "e2", Task: "box", Network: "mine"}}}}
	}
	running, over := Merge(cluster, task(model.TaskRunning)), Merge(cluster, task(model.TaskShutdown))
	if !maps.EqualFunc(cluster.Endpoints, before, model.PeerEndpoint.Equal) {
		t.Errorf("the endpoints of the cluster were %v, are %v", before, cluster.Endpoints)
	}
	for what, c := range map[string]struct {
		set  model.AssignmentSet
		want model.TaskState
	}{"running": {running, model.TaskRunning}, "over": {over, model.TaskShutdown}} {
		if got := c.set.Endpoints["e1"].State; got != c.want || len(c.set.Endpoints) != 2 {
			t.Errorf("%s: %v", what, c.set.Endpoints)
		}
	}
}

package gossip

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// TestUsable tests the possible states of two endpoints, a on this node n1 and b on n2, and of a third, c on n3.
func TestUsable(t *testing.T) {
	for _, c := range []struct {
		name string
		edit func(set *model.AssignmentSet, v *View, eps []model.PeerEndpoint)
		want string
	}{
		{"all run", func(*model.AssignmentSet, *View, []model.PeerEndpoint) {}, "a b c"},
		{"not placed yet", func(_ *model.AssignmentSet, _ *View, eps []model.PeerEndpoint) { eps[1].Node = "" }, "a c"},
		{"to be stopped", func(_ *model.AssignmentSet, _ *View, eps []model.PeerEndpoint) {
			eps[1].Desired = model.DesireShutdown
		}, "a c"},
		{"still starting", func(_ *model.AssignmentSet, _ *View, eps []model.PeerEndpoint) {
			eps[1].State = model.TaskStarting
		}, "a c"},
		{"its node says ready before the managers know", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[1].State = model.TaskStarting
			v.put("b", "n2", EndpointReady)
		}, "a b c"},
		{"its node says up after it came to run", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[1].Service = "web"
			v.put("b", "n2", EndpointUp)
		}, "a b c"},
		{"a sandbox that has joined is up again", func(set *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[1].Service = "ext"
			set.Services["ext"] = model.Service{Spec: model.ServiceSpec{Mode: model.External}}
			v.put("b", "n2", EndpointUp)
		}, "a c"},
		{"its node says draining", func(_ *model.AssignmentSet, v *View, _ []model.PeerEndpoint) {
			v.put("b", "n2", EndpointDraining)
		}, "a c"},
		{"another node says draining", func(_ *model.AssignmentSet, v *View, _ []model.PeerEndpoint) {
			v.put("b", "n3", EndpointDraining)
		}, "a b c"},
		{"given up, beside others", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[1].GivenUp = true
			v.put("b", "n2", EndpointReady)
			v.put("c", "n3", EndpointReady)
		}, "a c"},
		{"given up, beside others without a row", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[1].GivenUp = true
			v.put("b", "n2", EndpointReady)
		}, "a b c"},
		{"all are given up, and one node says ready", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[0].GivenUp, eps[1].GivenUp, eps[2].GivenUp = true, true, true
			v.put("b", "n2", EndpointReady)
		}, "b"},
		{"all are given up, and no row has arrived", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[0].GivenUp, eps[1].GivenUp, eps[2].GivenUp = true, true, true
			v.put("a", "n1", EndpointDraining)
		}, "b c"},
		{"given up without a row, beside one in doubt", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[0].GivenUp, eps[1].GivenUp = true, true
			v.Nodes["n3"] = Dead
		}, "c"},
		{"in doubt with a row, in a set from the tables", func(set *model.AssignmentSet, v *View, _ []model.PeerEndpoint) {
			set.TablesRevision = 1
			set.Nodes["n2"] = model.Node{Status: model.NodeStatus{State: model.NodeDisconnected}}
			v.Nodes["n1"], v.Nodes["n2"], v.Nodes["n3"] = Alive, Alive, Alive
			v.put("b", "n2", EndpointReady)
		}, "a b c"},
		{"preferred, and one of them given up", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[0].Preferred, eps[1].Preferred, eps[1].GivenUp = true, true, true
			v.put("a", "n1", EndpointReady)
			v.put("b", "n2", EndpointReady)
			v.put("c", "n3", EndpointReady)
		}, "a b"},
		{"preferred, without a row", func(_ *model.AssignmentSet, _ *View, eps []model.PeerEndpoint) {
			eps[1].Preferred, eps[1].GivenUp = true, true
		}, "a c"},
		{"preferred, and unhealthy", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[1].Preferred = true
			v.put("b", "n2", EndpointUnhealthy)
		}, "a c"},
		{"preferred, on a dead node", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[1].Preferred = true
			v.put("b", "n2", EndpointReady)
			v.Nodes["n2"] = Dead
		}, "a c"},
		{"preferred, and not reached", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[1].Preferred = true
			v.put("b", "n2", EndpointReady)
			v.Unreached = map[Way]bool{{Node: "n2"}: true}
		}, "a c"},
		{"its node was declared down", func(set *model.AssignmentSet, _ *View, _ []model.PeerEndpoint) {
			set.Nodes["n2"] = model.Node{Status: model.NodeStatus{State: model.NodeDown}}
		}, "a c"},
		{"the membership calls its node dead", func(_ *model.AssignmentSet, v *View, _ []model.PeerEndpoint) {
			v.Nodes["n2"] = Dead
		}, "a c"},
		{"only the gossip is cut off", func(_ *model.AssignmentSet, v *View, _ []model.PeerEndpoint) {
			v.Nodes["n2"], v.Nodes["n3"] = Dead, Dead
			v.put("b", "n2", EndpointDraining) // of a sandbox that has been restarted since
			*v = v.WithCutOff([]model.NodeID{"n2"})
		}, "a b"},
		{"its node has just lost its session", func(set *model.AssignmentSet, _ *View, _ []model.PeerEndpoint) {
			set.Nodes["n2"] = model.Node{Status: model.NodeStatus{State: model.NodeDisconnected}}
		}, "a c"},
		{"all that is left is in doubt", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[0].Desired = model.DesireShutdown
			v.Nodes["n2"], v.Nodes["n3"] = Dead, Dead
		}, "b c"},
		{"all that is left is in doubt, and the membership has one of them alive", func(set *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[0].Desired = model.DesireShutdown
			set.Nodes["n2"] = model.Node{Status: model.NodeStatus{State: model.NodeDisconnected}}
			v.Nodes["n2"], v.Nodes["n3"] = Alive, Dead
		}, "b"},
		{"all that is left is down", func(set *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[0].Desired = model.DesireShutdown
			for _, n := range []model.NodeID{"n2", "n3"} {
				set.Nodes[n] = model.Node{Status: model.NodeStatus{State: model.NodeDown}}
			}
		}, ""},
		{"the data path does not reach its node", func(_ *model.AssignmentSet, v *View, _ []model.PeerEndpoint) {
			v.Unreached = map[Way]bool{{"n2", false}: true, {"n3", true}: true}
		}, "a c"},
		{"one is in doubt, the other unreached", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[0].Desired = model.DesireShutdown
			v.Nodes["n3"], v.Unreached = Dead, map[Way]bool{{"n2", false}: true}
		}, "c"},
		{"all that is left is unreached", func(_ *model.AssignmentSet, v *View, eps []model.PeerEndpoint) {
			eps[0].Desired = model.DesireShutdown
			v.Unreached = map[Way]bool{{"n2", false}: true, {"n3", false}: true}
		}, "b c"},
		{"this node thinks itself dead", func(_ *model.AssignmentSet, v *View, _ []model.PeerEndpoint) {
			v.Nodes["n1"], v.Nodes["n2"] = Dead, Dead
		}, "a c"},
		{"one is unhealthy", func(_ *model.AssignmentSet, v *View, _ []model.PeerEndpoint) {
			v.put("b", "n2", EndpointUnhealthy)
		}, "a c"},
		{"the only healthy one is dead", func(_ *model.AssignmentSet, v *View, _ []model.PeerEndpoint) {
			v.put("a", "n1", EndpointUnhealthy)
			v.put("b", "n2", EndpointUnhealthy)
			v.Nodes["n3"] = Dead
		}, "a b"},
	} {
		t.Run(c.name, func(t *testing.T) {
			set := model.EmptyAssignmentSet()
			set.Self = "n1"
			view := View{Endpoints: map[model.EndpointID]EndpointRow{}, Nodes: map[model.NodeID]Liveness{}}
			var eps []model.PeerEndpoint
			for i, id := range []model.EndpointID{"a", "b", "c"} {
				node := model.NodeID(fmt.Sprint("n", i+1))
				set.Nodes[node] = model.Node{ID: node, Status: model.NodeStatus{State: model.NodeReady}}
				eps = append(eps, model.PeerEndpoint{
					Endpoint: model.Endpoint{ID: id, Node: node}, Desired: model.DesireRunning, State: model.TaskRunning,
				})
			}
			c.edit(&set, &view, eps)
			var got []string
			for _, ep := range Usable(set, view, eps) {
				got = append(got, string(ep.ID))
			}
			if s := strings.Join(got, " "); s != c.want {
				t.Errorf("usable: %q, want %q", s, c.want)
			}
		})
	}
}

func (v *View) put(id model.EndpointID, owner model.NodeID, s EndpointState) {
	v.Endpoints[id] = EndpointRow{Owner: owner, State: s}
}

package dispatcher

import (
	"reflect"
	"testing"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// TestFeedIsContiguous shows that an agent which applies every delta always has the same set as the managers. Each
// delta starts from the set that was sent last. A node without tasks also gets peers and published ports.
func TestFeedIsContiguous(t *testing.T) {
	w := newWorld(t, "n1", "n2", "n3")
	feeds, agents := map[string]*Feed{}, map[string]model.AssignmentSet{}
	for _, n := range []string{"n1", "n2", "n3"} {
		feeds[n] = &Feed{Manager: id[model.NodeID]("n1"), Node: id[model.NodeID](n), Epoch: 1}
		agents[n] = feeds[n].Complete(w.s)
	}
	deltas := 0
	follow := func(what string) {
		t.Helper()
		for n, f := range feeds {
			d, changed := f.Delta(w.s)
			if changed {
				deltas++
				if d.From != agents[n].Revision {
					t.Errorf("%s: the delta of %s is from %d, and it has %d", what, n, d.From, agents[n].Revision)
				}
				agents[n] = d.Apply(agents[n])
			}
			want := Assignments(w.s, f.Node)
			// The agent does not learn about revisions without a change for its node.
			want.Revision = agents[n].Revision
			if !reflect.DeepEqual(agents[n], want) {
				t.Errorf("%s: %s has %s, want %s", what, n, show(agents[n]), show(want))
			}
			if _, changed := f.Delta(w.s); changed {
				t.Errorf("%s: %s is told twice", what, n)
			}
		}
	}
	w.network("app", 1, false)
	follow("a network")
	w.network("ingress", 0, true)
	follow("the ingress network")
	w.service("shop", "app", 1, 8080, "n1", "n2")
	follow("a published service")
	w.network("db", 2, false)
	w.service("store", "db", 2, 0, "n3")
	follow("a service on n3 alone")
	if deltas < 6 {
		t.Errorf("only %d deltas were sent: nothing is shown", deltas)
	}
}

// TestLabelsAreSent shows that every agent gets a node's changed label, for floating addresses and near tasks.
func TestLabelsAreSent(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	w.network("ingress", 0, true)
	labelled := id[model.NodeID]("n1")
	feeds := []*Feed{{Node: labelled, Epoch: 1}, {Node: id[model.NodeID]("n2"), Epoch: 1}}
	for _, f := range feeds {
		f.Complete(w.s)
	}
	for _, step := range []struct {
		spec    model.NodeSpec
		changed bool
	}{
		{model.NodeSpec{Role: model.RoleManager}, true},
		{model.NodeSpec{Role: model.RoleManager, Labels: map[string]string{"disk": "ssd"}}, true},
		{model.NodeSpec{Role: model.RoleManager, Labels: map[string]string{"disk": "ssd"}}, false},
		{model.NodeSpec{Role: model.RoleManager, Labels: map[string]string{"disk": "hdd"}, Name: "first"}, true},
	} {
		w.do(state.UpdateNode{ID: labelled, Spec: step.spec})
		for _, f := range feeds {
			if d, changed := f.Delta(w.s); changed != step.changed {
				t.Errorf("%+v: %s is sent %+v", step.spec, f.Node, d)
			}
		}
	}
}

package dispatcher

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

func TestBindFeedStoresOnlyChangesOfMountedPaths(t *testing.T) {
	s := state.New()
	apply := func(cmds ...state.Command) {
		t.Helper()
		for _, c := range cmds {
			var r state.Result
			if s, r, _ = state.Apply(s, c, state.Meta{At: time.Unix(1, 0)}); r.Err != nil {
				t.Fatal(r.Err)
			}
		}
	}
	apply(state.CreateCluster{Cluster: model.Cluster{ID: model.ClusterID(model.NewID()), Spec: model.DefaultClusterSpec()}},
		state.RaiseLevel{Level: model.DataLevel - 1})
	var feeds [2]*BindFeed
	for i := range feeds {
		feeds[i] = &BindFeed{Node: model.NodeID(model.NewID()), Epoch: 1}
		description := model.NodeDescription{FeatureLevel: model.DataLevel}
		apply(state.CreateNode{Node: model.Node{ID: feeds[i].Node}},
			state.OpenSession{Node: feeds[i].Node, Description: description, NewEpoch: true})
	}
	service := model.Service{ID: model.ServiceID(model.NewID()), Spec: model.DefaultServiceSpec()}
	service.Spec.Name = "web"
	service.Spec.Task.Container = &model.Container{Image: "web"}
	service.Spec.Task.Mounts = []model.Mount{
		{Type: model.MountBind, Source: "/conf", Target: "/conf"},
		{Type: model.MountBind, Source: "/keys", Target: "/keys", ReadOnly: true},
		{Type: model.MountBind, Source: "/dev/dri", Target: "/dev/dri"},
	}
	apply(state.CreateService{Service: service})
	if m, _ := feeds[0].Watch(s); m != nil {
		t.Fatalf("below its level, the cluster asks for %v", m)
	}

	apply(state.RaiseLevel{Level: model.DataLevel})
	settings := func(digest string) []model.BindReport {
		return []model.BindReport{{Path: "/conf", State: model.BindFilled, Digest: digest}, {Path: "/unasked"}}
	}
	for _, f := range feeds {
		if m, _ := f.Watch(s); !maps.Equal(m.GetPaths(), map[string]bool{"/conf": true, "/keys": false}) {
			t.Fatalf("the node must watch %v", m)
		}
		apply(f.Take(s, settings("v1"))...)
	}
	next := &BindFeed{Node: feeds[0].Node, Epoch: 1}
	next.Watch(s)
	if cmds := next.Take(s, settings("v1")); cmds != nil {
		t.Errorf("a new session repeats %v", cmds)
	}

	apply(feeds[0].Take(s, settings("v2"))...)
	if m, _ := feeds[1].Watch(s); !maps.Equal(m.GetPaths(), map[string]bool{"/conf": true}) {
		t.Errorf("after an edit on one node, the other must examine %v", m)
	}

	apply(state.RemoveService{ID: service.ID})
	_, late := feeds[0].Watch(s)
	service.ID = model.ServiceID(model.NewID())
	apply(state.CreateService{Service: service})
	feeds[0].Watch(s)
	apply(append(late, feeds[0].Take(s, settings("v2"))...)...)
	if _, isCurrent := s.BindSource("/conf", feeds[0].Node); !isCurrent {
		t.Error("a path that was mounted again before its record was dropped has no record")
	}

	apply(state.RemoveService{ID: service.ID})
	_, cmds := feeds[0].Watch(s)
	apply(cmds...)
	if left := slices.Collect(s.Shared().BindsByNode(feeds[0].Node)); left != nil {
		t.Errorf("after the service, %v is still recorded", left[0])
	}
}

package volumeplacement

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// afterMove returns a state in which the volume "data" has moved between the nodes named old and new. It then creates a
// service.
func afterMove(t *testing.T, service model.Service) (s *state.State, old model.NodeID) {
	s = state.New()
	apply := func(cmd state.Command) {
		var result state.Result
		s, result, _ = state.Apply(s, cmd, state.Meta{})
		if result.Err != nil {
			t.Fatalf("%T: %v", cmd, result.Err)
		}
	}
	addCurrentCopy := func(name string) model.NodeID {
		id := model.NodeID(model.NewID())
		apply(state.CreateNode{Node: model.Node{ID: id, Spec: model.NodeSpec{Name: name}}})
		reports := []model.VolumeReport{{Name: "data", HasData: true}}
		apply(state.ReportVolumes{Node: id, Reports: reports, Complete: true})
		choices := []state.VolumeChoice{{Name: "data", After: s.LastDecision("data")}}
		apply(state.DecideVolumes{Node: id, Volumes: choices})
		return id
	}
	cluster := model.Cluster{ID: model.ClusterID(model.NewID()), Spec: model.DefaultClusterSpec()}
	apply(state.CreateCluster{Cluster: cluster})
	apply(state.RaiseLevel{Level: version.FeatureLevel})
	old = addCurrentCopy("old")
	addCurrentCopy("new")
	apply(state.CreateService{Service: service})
	return s, old
}

func TestCopyThatAMoveLeftBehindStaysOutdatedBesideReplicas(t *testing.T) {
	for _, c := range []struct {
		global bool
		node   string
		warns  bool
		old    Condition
	}{
		{node: "new", old: Outdated},
		{node: "old", old: Outdated, warns: true},
		{global: true, node: "new", old: Outdated},
		{global: true, node: "old", old: PerNode, warns: true},
	} {
		web := writerOf("web", "site", "app")
		web.Spec.Task.Mounts[0].Volume = nil
		web.Spec.Task.Placement.Constraints = []string{"node.name==" + c.node}
		web.Spec.Replicas = 2
		if c.global {
			web.Spec.Mode, web.Spec.Replicas = model.Global, 0
		}
		s, old := afterMove(t, web)
		if got := In(s).Warnings(&web, nil); (got != nil) != c.warns {
			t.Errorf("%+v: the service gets the warnings %q", c, got)
		}
		if got := Conditions(s, "data")[old]; got != c.old {
			t.Errorf("%+v: the old copy is %s", c, got)
		}
		if got := In(s).Elsewhere("data", old); (got != "") != (c.old == Outdated) {
			t.Errorf("%+v: a container on the old copy gets the warning %q", c, got)
		}
	}
}

package volumeplacement

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
)

// writerOf returns a service of a stack that writes to a volume on a server. kind is its image, or "exclusive".
func writerOf(name, stack, kind string) model.Service {
	spec := model.DefaultServiceSpec()
	spec.Name = name
	spec.Replicas = 1
	spec.Labels = map[string]string{dnsnames.LabelStack: stack}
	spec.Task.Container = &model.Container{Image: kind}
	spec.Task.Mounts = []model.Mount{{
		Type: model.MountVolume, Source: "data", Target: "/var/lib/postgresql",
		Volume: &model.VolumeOptions{Type: "nfs", Device: "server:/data"},
	}}
	if kind == "exclusive" {
		spec.Task.Labels = map[string]string{writers.Label: "true"}
	}
	return model.Service{ID: model.ServiceID(model.NewID()), Spec: spec}
}

func TestWritersOfOneStackGetAWarningOnlyIfTheyExcludeEachOther(t *testing.T) {
	for _, c := range []struct {
		stack, first, second string
		warns                bool
	}{
		{"own", "app", "app", false},
		{"own", "postgres", "app", false},
		{"own", "postgres", "postgres", true},
		{"own", "exclusive", "app", true},
		{"own", "app", "exclusive", true},
		{"other", "app", "app", true},
	} {
		s, second := state.New(), writerOf("b", "own", c.second)
		cluster := model.Cluster{ID: model.ClusterID(model.NewID()), Spec: model.DefaultClusterSpec()}
		for _, cmd := range []state.Command{
			state.CreateCluster{Cluster: cluster}, state.RaiseLevel{Level: version.FeatureLevel},
			state.CreateService{Service: writerOf("a", c.stack, c.first)}, state.CreateService{Service: second},
		} {
			var result state.Result
			s, result, _ = state.Apply(s, cmd, state.Meta{})
			if result.Err != nil {
				t.Fatal(result.Err)
			}
		}
		got := strings.Join(WriterWarnings(s, &second), "\n")
		if strings.Contains(got, "services b and a both write") != c.warns {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

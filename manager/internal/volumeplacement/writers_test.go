package volumeplacement

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/network/dnsnames"
	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
)

// writerOf returns a service of a stack that writes to a volume on a server. kind is its image, or "exclusive".
func writerOf(name, stack, kind string) swarmnet.Service {
	spec := swarmnet.DefaultServiceSpec()
	spec.Name = name
	spec.Replicas = 1
	spec.Labels = map[string]string{dnsnames.LabelStack: stack}
	spec.Task.Container = &swarmnet.Container{Image: kind}
	spec.Task.Mounts = []swarmnet.Mount{{
		Type: swarmnet.MountVolume, Source: "data", Target: "/var/lib/postgresql",
		Volume: &swarmnet.VolumeOptions{Type: "nfs", Device: "server:/data"},
	}}
	if kind == "exclusive" {
		spec.Task.Labels = map[string]string{writers.Label: "true"}
	}
	return swarmnet.Service{ID: swarmnet.ServiceID(swarmnet.NewID()), Spec: spec}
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
		cluster := swarmnet.Cluster{ID: swarmnet.ClusterID(swarmnet.NewID()), Spec: swarmnet.DefaultClusterSpec()}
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

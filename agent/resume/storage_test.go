package resume

import (
	"testing"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/model"
)

func TestOnlyVanishedDataKeepsATaskFromResuming(t *testing.T) {
	for _, c := range []struct {
		target           string
		pristine, starts bool
	}{{"/data", false, false}, {"/data", true, true}, {"/tmp", false, true}} {
		spec := model.ServiceSpec{Name: "db", Mode: model.Global}
		name := spec.AnonymousVolumeName(c.target)
		var task model.Task
		task.Spec.Mounts = []model.Mount{{Type: model.MountVolume, Source: name, Target: c.target}}
		reports := map[string]model.VolumeReport{name: {HasData: true, Pristine: c.pristine}}
		if err := CheckStorage(task, containerd.Config{Volumes: t.TempDir()}, reports); (err == nil) != c.starts {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

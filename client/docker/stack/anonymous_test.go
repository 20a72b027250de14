package stack

import (
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestFirstDeployNamesThePathsThatCanHoldAService(t *testing.T) {
	bind := func(source, target string, readOnly bool) model.Mount {
		return model.Mount{Type: model.MountBind, Source: source, Target: target, ReadOnly: readOnly}
	}
	harmless := []model.Mount{
		bind("/srv/logs", "/var/log/app", false), bind("/srv/conf", "/conf", true),
		bind("/var/run/docker.sock", "/docker.sock", false), {Type: model.MountVolume, Source: "named", Target: "/named"},
	}
	for _, c := range []struct {
		mounts  []model.Mount
		volumes []string
		loss    model.NodeLossAction
		want    string
	}{
		{mounts: harmless, volumes: []string{"/tmp"}},
		{volumes: []string{"/data"}, loss: model.NodeLossReplace},
		{
			mounts: append(slices.Clip(harmless), bind("/srv/up", "/uploads", false)), volumes: []string{"/data", "/tmp"},
			want: "a task of s_web stays on its node once it has data in /uploads or /data",
		},
	} {
		spec := model.ServiceSpec{Name: "s_web", Replicas: 1}
		spec.Task.NodeLoss.Action = c.loss
		lines := NameVolumes(&spec, c.mounts, nil, &pb.VolumeNames{Names: c.volumes})
		if got := strings.Join(lines, "\n"); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestVolumesOfRunningTasksGetNamesOnlyWithAnUpdate(t *testing.T) {
	old := model.ServiceSpec{Name: "s_db", Replicas: 1}
	for _, updated := range []bool{false, true} {
		spec := old
		if updated {
			spec.Task.Env = []string{"A=b"}
		}
		lines := NameVolumes(&spec, nil, &old, &pb.VolumeNames{Names: []string{"/data", "/tmp"}})
		named := slices.ContainsFunc(spec.Task.Mounts, model.Mount.Anonymous)
		if named != updated || len(lines) != 1 || !strings.Contains(lines[0], "the data in /data ") {
			t.Errorf("updated: %t: the mounts are %v, with the lines %q", updated, spec.Task.Mounts, lines)
		}
	}
}

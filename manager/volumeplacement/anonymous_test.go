package volumeplacement

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

func TestOnlyDataThatAFailoverHasLeftIsMentioned(t *testing.T) {
	for _, c := range []struct {
		target         string
		pristine, told bool
	}{{"/data", false, true}, {"/data", true, false}, {"/tmp", false, false}} {
		web := writerOf("web", "site", "app")
		template := web.Spec.AnonymousVolumeName(c.target)
		name := strings.Replace(template, "{{.Task.Slot}}", "1", 1)
		web.Spec.Task.Mounts = []model.Mount{{Type: model.MountVolume, Source: template, Target: c.target}}
		web.Spec.Update.Order = model.StartFirst
		s, old := afterMove(t, web)
		for _, node := range []string{"old", "new"} {
			n, _ := s.FindNode(node)
			report := model.VolumeReport{Name: name, HasData: true, Pristine: c.pristine || n.ID != old && c.told}
			s, _, _ = state.Apply(s, state.ReportVolumes{Node: n.ID, Reports: []model.VolumeReport{report}}, state.Meta{})
			choices := []state.VolumeChoice{{Name: name, After: s.LastDecision(name)}}
			s, _, _ = state.Apply(s, state.DecideVolumes{Node: n.ID, Volumes: choices}, state.Meta{})
		}
		left, _ := s.Volume(name, old)
		found, fix := In(s).LeftBehind(&left)
		namesBoth := strings.HasPrefix(found, "the volume on /data of web has files on old") && strings.Contains(fix, name)
		if namesBoth != c.told || !c.told && found != "" {
			t.Errorf("%+v: the finding is %q: %s", c, found, fix)
		}
		other := In(s).Divergence(name) + In(s).Elsewhere(name, old) + string(In(s).ServiceHolder(name, old))
		if other != "" {
			t.Errorf("%+v: the old copy causes %q", c, other)
		}
		for _, line := range append(In(s).Warnings(&web, nil), WriterWarnings(s, &web)...) {
			if !strings.Contains(line, "the volume on /data") {
				t.Errorf("%+v: the service gets the warning %q", c, line)
			}
		}
	}
}

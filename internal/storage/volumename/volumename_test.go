package volumename

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestAnonymousVolumesAreNamedByTheirPaths(t *testing.T) {
	s := model.ServiceSpec{Name: "site_web"}
	template := s.AnonymousVolumeName("/www")
	s.Task.Mounts = []model.Mount{{Type: model.MountVolume, Source: template, Target: "/www"}}
	ofSlot := strings.Replace(template, "{{.Task.Slot}}", "12", 1)
	for name, want := range map[string]string{
		template: "the volume on /www", ofSlot: "the volume on /www",
		"other" + ofSlot: "volume other" + ofSlot, "site_web_1": "volume site_web_1",
	} {
		if got := In(s.Task, name); got != want {
			t.Errorf("%s is called %q", name, got)
		}
	}
	if got := Service(ofSlot) + Service("site_web_files_1"); got != s.Name {
		t.Errorf("the service is %q", got)
	}
}

package ops

import (
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func FuzzParseMountSource(f *testing.F) {
	for text, valid := range map[string]bool{
		"db": true, "/db:ro": true, "db:rw": true, "db:z,ro": true, "db:Z": true,
		"": false, ":ro": false, "db:": false, "db:ro,rw": false, "db:nocopy": false, "db:ro:z": false,
	} {
		if _, err := ParseMountSource(text); (err == nil) != valid {
			f.Errorf("%q: %v", text, err)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := ParseMountSource(text)
		_, mode, _ := strings.Cut(text, ":")
		if err == nil && (s.Ref == "" || s.ReadOnly != strings.Contains(mode, "ro")) {
			t.Errorf("%q gives %+v", text, s)
		}
	})
}

func TestInheritedMountsOnlyReplaceAnonymousVolumes(t *testing.T) {
	volume := func(name, target string) model.Mount {
		return model.Mount{Type: model.MountVolume, Source: name, Target: target, NoCopy: true}
	}
	socket := model.Mount{Type: model.MountBind, Source: "/run/docker.sock", Target: "/s", DockerAPI: "read-only"}
	theirs := []model.Mount{volume("a", "/a"), volume("b", "/b"), socket, {Type: model.MountTmpfs, Target: "/t"}}
	got, err := inherit([]model.Mount{volume("own", "/a"), volume("", "/b")}, theirs, false)
	if want := []model.Mount{volume("own", "/a"), volume("b", "/b"), socket}; !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

func TestUpdateKeepsTheOtherSettingsOfAContainer(t *testing.T) {
	for line, want := range map[string]string{
		"web --image b":          "b:latest old true",
		"-- web":                 "a:1 old true",
		"web -- new":             "a:1 new true",
		"web --":                 "a:1 true",
		"web --read-only=false":  "a:1 old false",
		"web --entrypoint other": "a:1 other old true",
	} {
		c := &model.Container{Image: "a:1", Args: []string{"old"}, ReadOnly: true}
		s := model.ServiceSpec{Task: model.TaskSpec{Container: c}}
		err := update(&s, strings.Fields(line)...)
		spec, c := s.Task, s.Task.Container
		if got := fmt.Sprint(commandText(spec), " ", c.ReadOnly); got != want || err != nil || spec.Validate() != nil {
			t.Errorf("%s: %q, %v, %v; want %q", line, got, err, spec.Validate(), want)
		}
	}
}

func FuzzVolumeStaysInItsDirectory(f *testing.F) {
	for _, s := range []string{"a:/b", "a/../..:/b", "..:/b:ro", ":/b", "/b", "a:b:c:d"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		m, err := parse.Volume(s)
		leaves := strings.Contains(m.Source, "/") || strings.HasPrefix(m.Source, ".")
		if err == nil && m.Type == model.MountVolume && leaves {
			t.Errorf("%q: %+v", s, m)
		}
	})
}

func TestFlagsOfContainers(t *testing.T) {
	const cifs = "--mount-add src=v,dst=/v,volume-opt=type=cifs,volume-opt=device=//a/b,"
	for _, c := range [][2]string{
		{"--group-add 7 --group-add 7 --group-rm old", "[7]"},
		{"--device-add /dev/a --device-add /dev/b:r --device-add /dev/c:/d", "[{/dev/a /dev/a rwm} {/dev/b /dev/b r} " +
			"{/dev/c /d rwm}]"},
		{"--shm-size 1g --log-driver json-file --log-opt max-size=1k --log-opt max-file=3", "1073741824 {1024 3}"},
		{"--health-interval 2s", "{false 2s 0s 9 0s 0s} <nil>"},
		{"--no-healthcheck", "{true 0s 0s 0 0s 0s} <nil>"},
		{"--health-tcp 80", "{false 0s 0s 0 0s 0s} &{[] 80"},
		{cifs + `"volume-opt=o=user=a,password=b"`, `"Device":"//a/b","Options":"user=a,password=b"`},
		{"--mount-add dst=/v,consistency=cached", `"Source":""`},

		{cifs + "volume-opt=o=password=open,sesame", "quote a field with commas"},
		{cifs + "volume-opt=sesame", "type=, device= and o="},
		{cifs + "volume-opt=o=password=sesame,type=bind", "absolute path"},
		{"--mount-add src=v,dst=/v,volume-driver=rexray", `"rexray" does not exist`},
		{"--mount-add src=v,dst=/v,volume-subpath=a/../..", "within the volume"},
		{"--device-add /dev/a:/b:x", "r, w and m"},
		{"--log-driver syslog", "json-file, local or none"},
		{"--log-opt tag=a", "max-size=SIZE or"},
	} {
		old := &model.Container{Image: "a:1", Groups: []string{"old"}, Check: model.ImageCheck{Retries: 9}}
		s := model.ServiceSpec{Task: model.TaskSpec{Container: old}}
		err := update(&s, strings.Fields(c[0]+" web")...)
		k := s.Task.Container
		mounts, _ := json.Marshal(s.Task.Mounts)
		got := fmt.Sprint(k.Groups, k.Devices, k.ShmSizeBytes, k.Log, k.Check, s.Task.Health, string(mounts))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c[1]) || strings.Contains(got, "sesame") {
			t.Errorf("%s: %s, want %s", c[0], got, c[1])
		}
	}
}

func TestVolumeFlagHasDockersOptions(t *testing.T) {
	volume, bind := model.MountVolume, model.MountBind
	for given, want := range map[string]model.Mount{
		"/b":                       {Type: volume},
		"a:/b:nocopy,ro":           {Type: volume, Source: "a", NoCopy: true, ReadOnly: true},
		"/a:/b:z,cached,rprivate":  {Type: bind, Source: "/a"},
		"/a:/b:Z,delegated,rslave": {Type: bind, Source: "/a", Propagation: "rslave"},
	} {
		want.Target = "/b"
		if got, err := parse.Volume(given); got != want || err != nil {
			t.Errorf("%s: %+v, %v", given, got, err)
		}
	}
	for _, given := range []string{"", ":/b", "/b:ro", "a:/b:ro,rw", "a:/b:", "a:/b:rslave", "/a:/b:nocopy"} {
		if got, err := parse.Volume(given); err == nil {
			t.Errorf("%q is accepted as %+v", given, got)
		}
	}
}

func TestPlacementFlagsTakeDockersSpellings(t *testing.T) {
	var s model.ServiceSpec
	s.Task.Placement.Constraints, s.Task.Placement.Spread = []string{"node.labels.a == 1"}, []string{"node.labels.a"}
	err := update(&s, strings.Fields(`--constraint-rm engine.labels.a==1 --constraint-add node.Labels.B!=2
		--placement-pref-rm spread=node.Labels.a --placement-pref-add spread=node.id
		--placement-pref-add spread=engine.labels.c web`)...)
	if p := s.Task.Placement; fmt.Sprint(p.Constraints, p.Spread, err) != "[node.labels.B!=2] [node.labels.c] <nil>" {
		t.Errorf("%+v, %v", p, err)
	}
}

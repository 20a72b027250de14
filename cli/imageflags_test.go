package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/cli/parse"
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
		c := &swarmnet.Container{Image: "a:1", Args: []string{"old"}, ReadOnly: true}
		s := swarmnet.ServiceSpec{Task: swarmnet.TaskSpec{Container: c}}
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
		if err == nil && m.Type == swarmnet.MountVolume && (strings.Contains(m.Source, "/") || m.Source[0] == '.') {
			t.Errorf("%q: %+v", s, m)
		}
	})
}

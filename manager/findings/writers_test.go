package findings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// writerSpec returns a service with a volume, changed by some words.
func writerSpec(name, words string) model.ServiceSpec {
	s := model.DefaultServiceSpec()
	s.Name = name
	s.Replicas = 1
	s.Task.Container = &model.Container{Image: "app"}
	m := model.Mount{Type: model.MountVolume, Source: "data", Target: "/var/lib/postgresql"}
	for word := range strings.FieldsSeq(words) {
		switch word {
		case "n0", "n1", "n2":
			s.Task.Placement.Constraints = []string{"node.hostname==" + word}
		case "0", "2":
			s.Replicas = uint32(word[0] - '0')
		case "apart":
			s.Task.Placement.MaxPerNode = 1
		case "start-first":
			s.Update.Order = model.StartFirst
		case "postgres":
			s.Task.Container.Image = word
		case "ro":
			m.ReadOnly = true
		case "nfs":
			m.Volume = &model.VolumeOptions{Type: "nfs", Device: "server:/data"}
		case "bind":
			m.Type = model.MountBind
			m.Source = "/srv"
		default:
			m.Source = word
		}
	}
	s.Task.Mounts = []model.Mount{m}
	return s
}

func TestSecondWritersGetANote(t *testing.T) {
	for services, want := range map[string]string{
		"data":                      "",
		"data, n1":                  "services s0 and s1 both write to volume data",
		"data, ro":                  "",
		"data, 0":                   "",
		"n0, n1":                    "",
		"n0 nfs, n1 nfs":            "both write",
		"bind, bind":                "",
		"bind postgres 2":           "only one runs at a time",
		"2":                         "replicas of s0 on the same node",
		"2 apart":                   "",
		"2 apart nfs":               "",
		"2 apart nfs postgres":      "all tasks of s0",
		"2 d{{.Task.Slot}}":         "",
		"2 d{{.Task.Slot}}, d2":     "both write to volume d2",
		"start-first":               "two tasks of s0",
		"start-first d{{.Task.ID}}": "",
		"start-first postgres":      "cannot overlap",
		"nfs postgres":              "its replacement",
	} {
		in := probed(t, 3, func(int, int) bool { return false })
		for i, words := range strings.Split(services, ",") {
			spec := writerSpec(fmt.Sprint("s", i), words)
			id := model.ServiceID(model.DeriveID(spec.Name))
			in.apply(t, state.CreateService{Service: model.Service{ID: id, Spec: spec}})
		}
		got := ""
		for _, f := range in.All() {
			if f.Check == "writers" && f.Verdict == doctor.Note {
				got += f.Found + "\n"
			}
		}
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s: %q, want %q", services, got, want)
		}
	}
}

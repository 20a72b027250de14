package state

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// TestSnapshotHasEachSpecOnce restores tasks of three versions of a large service.
func TestSnapshotHasEachSpecOnce(t *testing.T) {
	const size, versions, each = 10_000, 3, 20
	for _, level := range []uint32{3, 4} {
		s := apply(t, populated(t), RaiseLevel{Level: level})
		v, _ := s.Service(id[model.ServiceID]("svc"))
		for version := range versions {
			v.Spec.Task.Env = []string{fmt.Sprint("V=", version, strings.Repeat("x", size))}
			s = apply(t, s, UpdateService{ID: v.ID, Spec: v.Spec})
			for slot := range uint32(each) {
				task := newTask(fmt.Sprint(version, "/", slot), 1+slot)
				task.Spec, task.SpecVersion = v.Spec.Task, uint64(2+version)
				s = apply(t, s, CreateTask{task})
			}
		}
		image := imageOf(t, s)
		want := versions
		if level < 4 {
			want = 2 + versions*each // older managers need them all, beside the service's current and previous one
		}
		if got := bytes.Count(image, []byte(strings.Repeat("x", size))); got != want {
			t.Errorf("level %d: the snapshot has %d large specs, want %d", level, got, want)
		}
		again, err := Restore(bytes.NewReader(image))
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(slices.Collect(again.Tasks()), slices.Collect(s.Tasks())) {
			t.Errorf("level %d: the tasks have changed", level)
		}
		copies := map[*string]bool{}
		for task := range again.Tasks() {
			if len(task.Spec.Env) > 0 {
				copies[&task.Spec.Env[0]] = true
			}
		}
		if len(copies) != versions {
			t.Errorf("level %d: %d copies of %d specs are in memory", level, len(copies), versions)
		}
	}
}

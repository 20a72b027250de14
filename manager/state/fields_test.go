package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/swarmnet/swarmnet/model"
)

func TestEventsHaveOldAndNewValues(t *testing.T) {
	var before, after model.Service
	before.Spec = model.ServiceSpec{Replicas: 1, Labels: map[string]string{"gone": "x", "same": "y"},
		Task: model.TaskSpec{Env: []string{"A=1", "B=2"}}}
	after.Spec = model.ServiceSpec{Labels: map[string]string{"new": "", "same": "y"},
		Task: model.TaskSpec{
			Env: []string{"B=3", "A=1"}, Container: &model.Container{Args: []string{"-c", "a b"}},
			Mounts:    []model.Mount{{Type: model.MountBind, Source: "/", Target: "/host"}},
			Placement: model.Placement{Constraints: []string{"a==b", "c == d"}},
		}, Update: model.UpdateConfig{Delay: time.Second}}
	want := []FieldChange{
		{"Labels[gone]", "x", ""}, {"Labels[new]", "", `""`}, {"Replicas", "1", "0"},
		{"Task.Container.Args", "", "(hidden)"}, {"Task.Env[B]", "(hidden)", "(hidden)"},
		{"Task.Mounts", "", "[{Type=bind Source=/ Target=/host}]"},
		{"Task.Placement.Constraints", "", `[a==b "c == d"]`}, {"Update.Delay", "0s", "1s"},
	}
	got := Change{Before: before, After: after}.changedFields()
	slices.SortFunc(got, func(a, b FieldChange) int { return strings.Compare(a.Field, b.Field) })
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}

	for i := range 1000 {
		after.Spec.Labels[fmt.Sprint(i)] = strings.Repeat("€", 1000)
	}
	e := Change{Before: before, After: after}.Event()
	_, got = e.Request()
	if e.Size() > 64<<10 || !slices.Contains(got, want[5]) || !utf8.ValidString(got[0].New) {
		t.Errorf("with many labels, the event has %d bytes: %.20q", e.Size(), got)
	}
}

func TestRecordsOfLongExpiredCertificatesAreRemoved(t *testing.T) {
	cluster := model.Cluster{ID: model.ClusterID(model.NewID()), Spec: model.DefaultClusterSpec()}
	s, _, _ := Apply(New(), CreateCluster{cluster}, Meta{})
	for i, want := range []int{1, 2, 2} {
		at := epoch.Add(time.Duration(i) * expiredCertsKept)
		cert := model.AdminCert{ID: model.NewID(), Name: "a", Expires: at}
		s, _, _ = Apply(s, CreateAdminCert{cert}, Meta{At: at})
		if got := s.adminCerts.len(); got != want {
			t.Errorf("step %d: %d records, want %d", i, got, want)
		}
	}
}

// BenchmarkChangedFields measures the comparison for the write of `make bench`.
func BenchmarkChangedFields(b *testing.B) {
	node := func(v string) Object {
		return model.Node{Spec: model.NodeSpec{Labels: map[string]string{"bench": v}}}
	}
	c := Change{Before: node("1"), After: node("2")}
	for b.Loop() {
		c.changedFields()
	}
}

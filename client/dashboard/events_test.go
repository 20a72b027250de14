package dashboard

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/util/series"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestDeployShowsBothImages(t *testing.T) {
	const app = "registry.example:5000/team/app"
	a, b := "@sha256:"+strings.Repeat("a", 64), "@sha256:"+strings.Repeat("b", 64)
	for _, tc := range []struct{ before, after, want string }{
		{app + ":1" + a, app + ":2" + b, "app:1 → app:2"},
		{app + ":1" + a, app + ":1" + b, "app:1@aaaaaaaaaaaa → app:1@bbbbbbbbbbbb"},
		{app + a, app + b, "app@aaaaaaaaaaaa → app@bbbbbbbbbbbb"},
		{"docker.io/library/app:1" + a, app + ":1" + a, "app:1 → " + app + ":1"},
		{"", "nginx:1", "none → nginx:1"},
	} {
		e := &pb.Event{Action: "update", Changes: []*pb.FieldChange{
			{Field: "Labels[a]", New: "secret"}, {Field: "Task.Container.Image", Old: tc.before, New: tc.after},
		}}
		if got, want := eventOf(e, series.Place{})["detail"], "Image "+tc.want+", Labels"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEventNamesItsUser(t *testing.T) {
	for actor, want := range map[string]any{"admin:ci": "ci", "local": "alice on n1", "node:x": nil} {
		e := &pb.Event{Actor: actor, Origin: &pb.Origin{From: "uid=1000(alice)", Via: "n1"}}
		if got := eventOf(e, series.Place{})["by"]; got != want {
			t.Errorf("%s: got %v, want %v", actor, got, want)
		}
	}
}

func TestEventHasTheValuesThatAreNoSecrets(t *testing.T) {
	for _, tc := range []struct{ field, before, after, want string }{
		{"Encrypted", "true", "false", "Encrypted true → false"},
		{"Ports", "", "[{Target=80}]", "Ports none → [{Target=80}]"},
		{"DownAfter", "15s", "1h0m0s", "DownAfter 15s → 1h0m0s"},
		{"Task.Health.Retries", "3", "5", "Health.Retries 3 → 5"},
		{"Task.Placement.Constraints", "[a==b]", "", "Placement.Constraints [a==b] → none"},
		{"Labels[pin]", "1234", "5678", "Labels"},
		{"Options[password]", "", "true", "Options"},
		{"Task.Command", "[1234]", "[5678]", "Command"},
		{"Task.Health.HTTPPath", "", "/?token=1", "Health.HTTPPath"},
		{"NameOfALaterRelease", "a", "b", "NameOfALaterRelease"},
	} {
		e := &pb.Event{Changes: []*pb.FieldChange{{Field: tc.field, Old: tc.before, New: tc.after}}}
		if got := changesOf(e); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

package ownlabels

import (
	"strings"
	"testing"
)

func TestOnlyLabelsWithoutEffectGetAWarning(t *testing.T) {
	for _, c := range []struct {
		place       Place
		label, want string
	}{
		{Service, "team", ""},
		{Service, "swarmnetwork.a", ""},
		{Service, "swarmnet.docker-socket", ""},
		{Service, "swarmnet.bind-node", ""},
		{Tasks, "swarmnet.docker-socket", ""},
		{Container, "swarmnet.service", ""},
		{Service, "swarmnet.colour", "is unknown"},
		{Service, "swarmnet.allow_to", "did you mean swarmnet.allow-to?"},
		{Service, "Swarmnet.Allow-From", "did you mean swarmnet.allow-from?"},
		{Service, "x-swarmnet.allow-from", "did you mean swarmnet.allow-from?"},
		{Service, "swarmnet.allow-from", "with --allow-from"},
		{Service, "swarmnet.service", "for standalone containers"},
		{Tasks, "swarmnet.allow-from", "no effect on the containers"},
		{Container, "swarmnet.docker-socket", "no effect on a standalone container"},
		{Network, "swarmnet.allow-to", "no effect on a network"},
	} {
		got := strings.Join(c.place.Warnings(map[string]string{c.label: "x"}), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s on %s: got %q, want %q", c.label, c.place, got, c.want)
		}
	}
}

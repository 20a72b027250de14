package doctor

import (
	"strings"
	"testing"
)

func TestDockerEngine(t *testing.T) {
	for want, d := range map[string]Docker{
		"ok containers of Docker 28.5.2":  {Version: "28.5.2", OwnMounts: true},
		"not at /run/docker.sock":         {Socket: "/run/docker.sock", Elsewhere: true},
		"networks: no answer":             {Err: "no answer"},
		"note Docker 20.10.24 runs in it": {Version: "20.10.24", OwnMounts: true},
		"note Docker is in a Swarm":       {Version: "20.10.24", InSwarm: true},
		"note Docker lacks the networks":  {Missing: []string{"app"}},
	} {
		got := dockerEngine(Facts{Docker: &d})
		if len(got) != 1 || !strings.Contains(string(got[0].Verdict)+" "+got[0].Found, want) {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}

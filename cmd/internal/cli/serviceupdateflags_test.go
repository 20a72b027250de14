package cli

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// service update edits lists of the service. Removing a missing entry is an error, except for entries with a key.
func TestServiceUpdateLists(t *testing.T) {
	before := func() model.ServiceSpec {
		var s model.ServiceSpec
		s.Labels = map[string]string{"tier": "front"}
		s.Task.Labels = map[string]string{"a": "1", "b": "2"}
		s.Task.Env = []string{"A=1", "B=2"}
		s.Task.Hosts = []model.HostEntry{{Name: "db", Addr: netip.MustParseAddr("192.0.2.6")}, {Name: "nas", Addr: netip.MustParseAddr("192.0.2.9")}}
		s.Task.Placement.Constraints = []string{"node.role==worker"}
		s.Ports = []model.PortSpec{{Protocol: model.TCP, Target: 80, Published: 8080}}
		return s
	}
	update := func(flags string) (model.ServiceSpec, error) {
		s := before()
		err := update(&s, strings.Fields("web "+flags)...)
		return s, err
	}
	show := func(s model.ServiceSpec) string {
		return fmt.Sprint(s.Labels, s.Task.Labels, s.Task.Env, s.Task.Hosts, s.Task.Placement.Constraints, len(s.Ports))
	}
	s, err := update("--label-rm tier --label-add x=y --container-label-rm a --container-label-add c=3 --env-rm A --env-add B=7 --host-rm db:192.0.2.6 --host-add db:192.0.2.7" +
		" --constraint-rm node.role==worker --constraint-add node.id==n --publish-rm 80 --publish-add 9090:90 --label-rm nosuch --env-rm NOSUCH")
	const want = "map[x:y] map[b:2 c:3] [B=7] [{nas 192.0.2.9} {db 192.0.2.7}] [node.id==n] 1"
	if got := show(s); err != nil || got != want {
		t.Errorf("%s, %v; want %s", got, err, want)
	}
	s, err = update("--env-rm A=1 --env-rm B --env-add B=8 --label-rm tier --label-add tier=z --container-label-rm b=2")
	if got := fmt.Sprint(s.Labels, s.Task.Labels, s.Task.Env); err != nil || got != "map[tier:z] map[a:1] [B=8]" {
		t.Errorf("removed with a value, or added again: %s, %v", got, err)
	}
	for flags, says := range map[string]string{
		"--container-label-rm b=3":            "the label has another value: give only its key, b",
		"--host-rm db:192.0.2.7":              `--host-rm "db:192.0.2.7": the service has no such entry`,
		"--host-rm db":                        "--host-rm",
		"--host-add db:x":                     "--host-add",
		"--constraint-rm node.role==manager":  `it has ["node.role==worker"]`,
		"--publish-rm 81":                     "does not publish it",
		"--container-label-add =v":            "--container-label-add",
		"--host-rm nas:192.0.2.9 --host-rm x": "--host-rm",
	} {
		if _, err := update(flags); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v, want %q", flags, err, says)
		}
	}
	if got := show(before()); !strings.Contains(got, "db 192.0.2.6") {
		t.Errorf("the spec that was read is %s", got)
	}
}

func TestPublishRmKeepsThePortsThatItDoesNotName(t *testing.T) {
	published := []string{
		"8080:80", "published=8081,target=80,ip=127.0.0.1", "published=8082,target=80,ip=100.64.0.0/10",
		"published=8083,target=80,ip=::1,mode=host", "published=8084,target=80,ip=192.0.2.1",
	}
	for removed, want := range map[string]string{
		"published=8081,target=80,ip=127.0.0.1": "[8080 8082 8083 8084] <nil>",
		"target=80,ip=100.64.0.0/10":            "[8080 8081 8083 8084] <nil>",
		"target=80,ip=::1":                      "[8080 8081 8082 8084] <nil>",
		"target=80,ip=192.0.2.1/32":             "[8080 8081 8082 8083] <nil>",
		"target=80,ip=100.64.0.0":               "or only TARGET for all ports of that",
		"8080:80":                               "[8081 8082 8083 8084] <nil>",
		"published=8081,target=80":              "[8080 8082 8083 8084] <nil>",
		"target=80,mode=host":                   "[8080 8081 8082 8084] <nil>",
		"9090:80":                               "or only TARGET for all ports of that",
		"target=80,name=web":                    "or only TARGET for all ports of that",
		"80":                                    "[] <nil>",
	} {
		s := model.ServiceSpec{Name: "web"}
		s.Task.Command = []string{"/bin/web"}
		s.Ports, _ = parse.AllPublish(published)
		err := update(&s, "web", "--publish-rm", removed)
		var left []uint16
		for _, p := range s.Ports {
			left = append(left, p.Published)
		}
		if got := fmt.Sprint(left, err); !strings.HasSuffix(got, want) {
			t.Errorf("--publish-rm %s: got %s, want %s", removed, got, want)
		}
	}
}

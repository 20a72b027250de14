package dockerspec

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/model"
)

func TestAChangeKeepsAPortPrivate(t *testing.T) {
	old := rich()
	old.Ports = []model.PortSpec{{Published: 8081, Target: 80, HostIP: netip.MustParseAddr("100.64.0.0"), PrefixLen: 10}}
	for want, change := range map[string]func(*swarm.PortConfig){
		"[8081:80/tcp on 100.64.0.0/10]": func(*swarm.PortConfig) {},
		"[8082:80/tcp on 100.64.0.0/10]": func(p *swarm.PortConfig) { p.PublishedPort++ },
		"[8081:81/tcp on 100.64.0.0/10]": func(p *swarm.PortConfig) { p.TargetPort++ },
	} {
		d := ToDocker(old)
		change(&d.EndpointSpec.Ports[0])
		spec, _, err := FromDocker(d, old)
		if got := fmt.Sprint(spec.Ports, err); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

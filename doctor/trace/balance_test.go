package trace

import (
	"context"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestTraceNamesTheChosenTasks(t *testing.T) {
	sticky := model.ServiceSpec{Affinity: model.AffinityClientIP}
	near := model.ServiceSpec{Prefer: []string{"local"}}
	for _, c := range []struct {
		spec           model.ServiceSpec
		from, to, want string
	}{
		{sticky, "box", "10.0.1.2:80", "balance ok affinity client-ip: client 10.0.1.9 gets web."},
		{sticky, "box", ":8080", "client 10.0.1.9 gets web."},
		{sticky, "box", "192.0.2.2:8080", "client 192.0.2.1 gets web."},
		{sticky, "203.0.113.7", ":8080", "client 203.0.113.7 gets web."},
		{sticky, "2001:db8::7", ":8080", "no task behind the port has an IPv6 address"},
		{sticky, "203.0.113.7", "198.51.100.1:8080", "run the trace on the node that has this address"},
		{sticky, "203.0.113.7", "web:80", "reaches only published ports"},
		{near, "box", "10.0.1.2:80", "prefer local from node n1: new connections go to web.1 on node n1 \n"},
		{near, "203.0.113.7", "192.0.2.2:8080", "from node n2: new connections go to web.2 on node n2 \n"},
		{near, "box", "192.0.2.3:8080", "go to web.1 on node n1, web.2 on node n2 \n"},
		{model.ServiceSpec{Balance: model.BalanceLeastConnections}, "box", ":8080", "n1 ignores this setting"},
	} {
		in := world()
		for id, n := range in.Set.Nodes {
			n.Description.FeatureLevel = model.BalancingLevel
			in.Set.Nodes[id] = n
		}
		s := in.Set.Services["web"]
		s.Spec.Affinity, s.Spec.Prefer, s.Spec.Balance = c.spec.Affinity, c.spec.Prefer, c.spec.Balance
		in.Set.Services["web"], in.From, in.To = s, c.from, c.to
		got := ""
		_ = Run(context.Background(), in, &fake{in: &in}, func(s Step) error {
			got += s.Step + " " + string(s.Verdict) + " " + s.Found + " " + s.Why + "\n"
			return nil
		})
		if !strings.Contains(got, c.want) {
			t.Errorf("%s to %s: got\n%swant %s", c.from, c.to, got, c.want)
		}
	}
}

package trace

import (
	"context"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// noDials fails the test if a trace connects.
type noDials struct {
	Prober
	t *testing.T
}

func (p noDials) Dial(_ context.Context, _ model.TaskID, to netip.AddrPort) (string, error) {
	p.t.Errorf("a connection to %s", to)
	return "", ErrSilent
}

func TestADryRunTellsTheKindOfATargetWithoutConnecting(t *testing.T) {
	vip := []string{"10.0.1.2"}
	names := map[string]any{"web": vip, "web.app": vip, "db.back": []string{"198.51.100.7"}, "rebound.example": vip}
	for to, want := range map[string]TargetKind{
		"web": InCluster, "WEB.app.:80/tcp": InCluster, "web.2:80": InCluster, ":8080": InCluster,
		"192.0.2.2:8080": InCluster, "192.0.2.2": InCluster,
		"198.51.100.7:443": Other, "[2001:db8::1]": Other, "10.0.1.1:22": Other, "rebound.example:80": Other,
		"db.back:80": Other, // box is not on that network, so the upstream servers are asked
		"wbe:80":     Unresolved,
	} {
		in := world()
		in.From, in.To = "box", DryRunTarget(to)
		var steps []Step
		keep := func(s Step) error {
			steps = append(steps, s)
			return nil
		}
		err := Run(t.Context(), in, noDials{&fake{in: &in, resolve: names}, t}, keep)
		if got := KindOfTarget(steps); got != want || err != nil {
			t.Errorf("%s: kind %d, want %d: %+v, %v", to, got, want, steps, err)
		}
	}
}

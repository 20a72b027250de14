package records

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

func TestHostnameMovesToTheReplacement(t *testing.T) {
	var log changes.Log
	var book Book
	for _, step := range []struct {
		old, replacement model.DesiredState
		want             string
	}{
		{model.DesireRunning, model.DesireReady, "10.0.0.1"},
		{model.DesireShutdown, model.DesireReady, "10.0.0.1"},
		{model.DesireDraining, model.DesireRunning, "10.0.0.2"},
	} {
		set := model.EmptyAssignmentSet()
		set.Networks["app"] = model.Network{ID: "app", Spec: model.NetworkSpec{Name: "app"}}
		for addr, desired := range map[string]model.DesiredState{"10.0.0.1/24": step.old, "10.0.0.2/24": step.replacement} {
			ep := model.PeerEndpoint{Hostname: "N-1", Desired: desired}
			ep.ID, ep.Network, ep.Node, ep.Service = model.EndpointID(addr), "app", "n1", "db"
			ep.Addrs = []netip.Prefix{netip.MustParsePrefix(addr)}
			set.Endpoints[ep.ID] = ep
		}
		got, _ := book.Compute(log.Next(set, gossip.View{})).Lookup(Client{Networks: []model.NetworkID{"app"}}, "n-1.app")
		if len(got.Addrs) != 1 || got.Addrs[0].String() != step.want {
			t.Errorf("%+v: got %v", step, got.Addrs)
		}
	}
}

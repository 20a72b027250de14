package records

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/gossip"
	"github.com/swarmnet/swarmnet/internal/spec/changes"
)

func TestHostnameMovesToTheReplacement(t *testing.T) {
	var log changes.Log
	var book Book
	for _, step := range []struct {
		old, replacement swarmnet.DesiredState
		want             string
	}{
		{swarmnet.DesireRunning, swarmnet.DesireReady, "10.0.0.1"},
		{swarmnet.DesireShutdown, swarmnet.DesireReady, "10.0.0.1"},
		{swarmnet.DesireDraining, swarmnet.DesireRunning, "10.0.0.2"},
	} {
		set := swarmnet.EmptyAssignmentSet()
		set.Networks["app"] = swarmnet.Network{ID: "app", Spec: swarmnet.NetworkSpec{Name: "app"}}
		for addr, desired := range map[string]swarmnet.DesiredState{"10.0.0.1/24": step.old, "10.0.0.2/24": step.replacement} {
			ep := swarmnet.PeerEndpoint{Hostname: "N-1", Desired: desired}
			ep.ID, ep.Network, ep.Node, ep.Service = swarmnet.EndpointID(addr), "app", "n1", "db"
			ep.Addrs = []netip.Prefix{netip.MustParsePrefix(addr)}
			set.Endpoints[ep.ID] = ep
		}
		got, _ := book.Compute(log.Next(set, gossip.View{})).Lookup(Client{Networks: []swarmnet.NetworkID{"app"}}, "n-1.app")
		if len(got.Addrs) != 1 || got.Addrs[0].String() != step.want {
			t.Errorf("%+v: got %v", step, got.Addrs)
		}
	}
}

package local

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

var bridgeID = model.PredefinedNetworkID(model.DriverBridge)

func subnetsOf(n Network) string {
	var out []string
	for _, sub := range n.Subnets {
		out = append(out, sub.Prefix.String())
	}
	return strings.Join(out, " ")
}

func TestAutomaticSubnetsKeepAwayFromTheHost(t *testing.T) {
	small := []model.AddrPool{{Base: prefix("10.200.0.0/22"), Size: 24}}
	for _, c := range []struct {
		needed        string
		pools         []model.AddrPool
		bridge, first string
	}{
		{"192.0.2.53/32", nil, "172.29.0.0/16", "172.16.0.0/20"},
		{"172.16.20.0/24", nil, "172.29.0.0/16", "172.17.0.0/20"},
		{"172.29.0.10/32 172.16.0.0/15", nil, "172.18.0.0/16", "172.19.0.0/20"},
		{"172.16.0.0/12", nil, "192.168.0.0/20", "192.168.16.0/24"},
		{"172.16.0.0/12 192.168.0.0/24", nil, "192.168.16.0/20", "192.168.1.0/24"},
		{"172.16.0.0/12 192.168.0.0/16", nil, "172.29.0.0/16", "172.16.0.0/20"},
		{"10.200.0.10/32", small, "10.200.1.0/24", "10.200.2.0/24"},
		{"", []model.AddrPool{{Base: prefix("fd00:1::/48"), Size: 64}}, "172.29.0.0/16", "172.16.0.0/20 fd00:1::/64"},
	} {
		e := env()
		e.Pools = c.pools
		for _, p := range strings.Fields(c.needed) {
			e.Needed = append(e.Needed, prefix(p))
		}
		s, n, err := New(e).CreateNetwork("id", model.NetworkSpec{Name: "a", IPv6: c.needed == ""}, e)
		if bridge := subnetsOf(s.Networks[bridgeID]); err != nil || bridge != c.bridge || subnetsOf(n) != c.first {
			t.Errorf("%+v: got %s and %s, %v", c, bridge, subnetsOf(n), err)
		}
	}
}

func TestOnlyAnEmptyBridgeMovesIntoThePools(t *testing.T) {
	pooled := env()
	pooled.Pools = []model.AddrPool{{Base: prefix("10.200.0.0/24"), Size: 24}}
	full := pooled
	full.Routes = []netip.Prefix{prefix("10.200.0.0/16")}
	set := model.AssignmentSet{Tasks: map[model.TaskID]model.Task{"t": {ID: "t", Service: "s"}}}
	used, _ := New(env()).BridgeTasks(set, true)
	emptied, _ := used.BridgeTasks(model.AssignmentSet{}, true)
	moved := emptied.Predefine(pooled)
	for name, c := range map[string]struct {
		s    State
		want string
	}{
		"in use":           {used.Predefine(pooled), "172.29.0.0/16"},
		"empty":            {moved, "10.200.0.0/24"},
		"next start":       {moved.Predefine(pooled), "10.200.0.0/24"},
		"without the pool": {moved.Predefine(env()), "10.200.0.0/24"},
		"no room":          {emptied.Predefine(full), "172.29.0.0/16"},
	} {
		if got := subnetsOf(c.s.Networks[bridgeID]); got != c.want {
			t.Errorf("%s: the bridge has %s", name, got)
		}
	}
	again, _ := moved.BridgeTasks(set, true)
	if got := fmt.Sprint(again.Networks[bridgeID].Tasks["t"]); got != "[10.200.0.2/24]" {
		t.Errorf("after the move, a task gets %s", got)
	}
	_, _, err := moved.CreateNetwork("id", model.NetworkSpec{Name: "a"}, pooled)
	if !strings.Contains(fmt.Sprint(err), "default-address-pool") {
		t.Errorf("with a full pool: %v", err)
	}
}

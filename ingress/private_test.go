package ingress

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

func withPrivatePort(set model.AssignmentSet, prefixLen uint32) model.AssignmentSet {
	port := model.PortSpec{Published: 8080, Target: 80, HostIP: netip.MustParseAddr("100.64.0.0"), PrefixLen: prefixLen}
	set.Services["web"] = model.Service{ID: "web", Ports: []model.PortSpec{port}}
	return set
}

// A narrower range may have the same first address, and so the same key.
func TestSpliceNarrowsAPrivatePort(t *testing.T) {
	was := ComputeMesh(withPrivatePort(oneSandbox(), 10), gossip.View{})
	is := ComputeMesh(withPrivatePort(oneSandbox(), 24), gossip.View{})
	got, ok := SpliceMesh(was, was, is)
	if !ok || got.String() != is.String() || got.Equal(was) {
		t.Errorf("got %s, %v, want %s", got, ok, is)
	}
}

func TestSandboxShadowsAPrivatePortAtItsAddress(t *testing.T) {
	for addr, want := range map[string]int{"100.64.0.7": 1, "192.0.2.1": 0} {
		set := withPrivatePort(oneSandbox(published(8080, addr)), 10)
		got := Shadowed(set, ComputeMesh(set, gossip.View{}))
		if len(got) != want || want > 0 && !got[0].Is(set.Services["web"].Ports[0]) {
			t.Errorf("a sandbox on %s shadows %v", addr, got)
		}
	}
}

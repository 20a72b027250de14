package kernel

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// TestKernelOnlyMembersDeliver removes a node that does not learn of it and goes on sending.
func TestKernelOnlyMembersDeliver(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3, 7)
	target, member, removed := s.hosts[0].addBox(7, 2), s.hosts[1].addBox(7, 3), s.hosts[2].addBox(7, 4)
	s.converge(target, member, removed)
	to := netip.AddrPortFrom(subnet(7, 2).Addr(), 80)
	serve(t, target.NS, to, 0)
	wire := target.Capture("eth0")
	fromRemoved := func(f []byte) bool {
		return len(f) > 34 && netip.AddrFrom4([4]byte(f[26:])) == subnet(7, 4).Addr()
	}
	removed.Say(to.Addr())
	wire.Await("from the node while it is a member", 1, fromRemoved)

	delete(s.set.Nodes, s.hosts[2].id)
	s.hosts[0].reconcile()
	removed.Say(to.Addr())
	if _, _, err := ask(member.NS, to, testwait.Limit); err != nil {
		t.Fatal(err)
	}
	if n := wire.Count(fromRemoved); n != 1 {
		t.Errorf("%d packets of the removed node have arrived", n-1)
	}
}

package raftnode

import (
	"fmt"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// move restarts nodes with new addresses.
func (g *group) move(t *testing.T, ids ...uint64) {
	t.Helper()
	for _, id := range ids {
		g.crash(id, nil)
		g.addrs[id] = fmt.Sprintf("moved%d:%d", id, len(g.addrs)+1)
	}
	for _, id := range ids {
		if err := g.start(id, false); err != nil {
			t.Fatal(err)
		}
	}
}

// wantAddrs checks that all nodes have the correct addresses in their members tables.
func (g *group) wantAddrs(t *testing.T) {
	t.Helper()
	for _, id := range g.ids() {
		for _, m := range g.nodes[id].node.Status().Members {
			if m.Addr != g.addr(m.ID) {
				t.Errorf("node %d has node %d at %s, not at %s", id, m.ID, m.Addr, g.addr(m.ID))
			}
		}
	}
}

// TestNewAddressesOneAfterTheOther restarts members with new addresses, one after the other. The others must find them
// again, even the leader, and the table must be updated.
func TestNewAddressesOneAfterTheOther(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	for _, id := range []uint64{1, 2, 3, 2} {
		g.move(t, id)
		g.awaitLeader()
		g.tick(50)
		g.wantAddrs(t)
	}
	p := g.propose(2, "x")
	g.tick(5)
	if got := p.answer(); got != "ok 0" {
		t.Errorf("a proposal: %s", got)
	}
}

// TestNewAddressOfTheOnlyMember shows that a group of one updates its own address in the table.
func TestNewAddressOfTheOnlyMember(t *testing.T) {
	g := newGroup(t)
	g.grow(1)
	g.move(t, 1)
	g.awaitLeader()
	g.tick(5)
	g.wantAddrs(t)
}

// TestNewAddressesOfAllAtOnce shows that members cannot find each other if all have new addresses at once. One address
// from the user is then enough.
func TestNewAddressesOfAllAtOnce(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	g.move(t, 1, 2, 3)
	g.tick(100)
	if g.leader() != nil {
		t.Fatal("members that do not know each other's addresses have a leader")
	}
	for _, id := range []uint64{2, 3} {
		if !g.nodes[id].node.Found("m1", g.addr(1)) {
			t.Errorf("node %d does not know the member m1", id)
		}
		if g.nodes[id].node.Found("stranger", "s:1") {
			t.Error("a stranger passes for a member")
		}
	}
	g.awaitLeader()
	g.tick(100)
	g.wantAddrs(t)
}

// The only member that all others reach has missed an entry, so it cannot lead. They find each other through it.
func TestNewAddressesOfAllButOneThatIsBehind(t *testing.T) {
	g := newGroup(t)
	g.grow(5)
	g.crash(5, nil)
	g.propose(1, "x")
	g.tick(5)
	g.move(t, 1, 2, 3, 4)
	if err := g.start(5, false); err != nil {
		t.Fatal(err)
	}
	g.awaitLeader()
	g.tick(200)
	g.wantAddrs(t)
}

// TestNewAddressOfALearner restarts a new member with another address before it has the log. It sends nothing by
// itself, so the leader must be told where it is.
func TestNewAddressOfALearner(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	if err := g.start(4, false); err != nil {
		t.Fatal(err)
	}
	for _, id := range []uint64{1, 2, 3} {
		g.nodes[id].node.Learn(peer(4))
	}
	g.move(t, 4)
	g.change(1, pb.ConfChangeAddLearnerNode, peer(4))
	g.tick(50)
	if st := g.nodes[4].node.Status(); st.Applied != 0 {
		t.Fatal("a member is reached at an address that nobody knows")
	}
	g.leader().node.Found(peer(4).NodeID, g.addr(4))
	g.tick(50)
	g.wantAddrs(t)
}

// TestNewAddressHeardBeforeTheOldLog shows that a member which was away keeps a new address that it learned before it
// applied its old log. The address is not announced again.
func TestNewAddressHeardBeforeTheOldLog(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	g.crash(1, nil)
	g.move(t, 2)
	if err := g.start(1, false); err != nil {
		t.Fatal(err)
	}
	n := g.nodes[1].node
	n.Learn(Peer{ID: 2, NodeID: "m2", Addr: g.addr(2)})
	for busy := true; busy; {
		busy = false
		for kind := range Rounds {
			busy = g.step(1, kind) || busy
		}
	}
	if st := n.Status(); st.Applied == 0 {
		t.Fatal("it has applied nothing")
	}
	if p, _ := n.core.peer(2); p.Addr != g.addr(2) {
		t.Errorf("it answers member 2 at %s, not at %s", p.Addr, g.addr(2))
	}
}

// TestOutdatedAddressThatWasFound tells the leader of a member's former address, as the member's last description does.
// The member does not know the leader's address, so it cannot correct that.
func TestOutdatedAddressThatWasFound(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	leader := g.leader().node
	other := leader.Status().ID%3 + 1
	clear(leader.core.addrs.announced)
	leader.Found(peer(other).NodeID, "former:1")
	leader.Unreachable(other) // at the address before
	if p, _ := leader.core.peer(other); p.Addr != "former:1" {
		t.Errorf("the leader has forgotten the address before it has tried it, and sends to %s", p.Addr)
	}
	g.crash(other, nil)
	g.tick(3)
	if p, _ := leader.core.peer(other); p.Addr != g.addr(other) {
		t.Errorf("the leader goes on sending to %s, not to %s", p.Addr, g.addr(other))
	}
}

package raftnode

import (
	"errors"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// The leader of two commits the removal of the other, and loses its power before it has stored that.
func TestOneOfTwoStaysUntilItsRemovalIsStored(t *testing.T) {
	g := newGroup(t)
	g.grow(2)
	leader := g.nodes[1]
	other := g.nodes[2]
	told := func() bool {
		refusal := leader.node.Admit(Caller{ID: 2, NodeID: peer(2).NodeID})
		return len(other.node.Status().Members) == 1 || errors.Is(refusal, ErrMemberRemoved)
	}
	other.hangs = true
	g.change(1, pb.ConfChangeRemoveNode, Peer{ID: 2})
	g.stabilize()
	leader.hangs = true
	other.hangs = false
	g.tick(3)
	if members := leader.node.Status().Members; len(members) != 1 {
		t.Fatalf("the leader has not applied the removal: %v", members)
	}
	if told() {
		t.Fatal("the member is told to leave, although the leader would need its vote after a crash")
	}
	g.crash(1, nil)
	leader.hangs = false
	if err := g.start(1, false); err != nil {
		t.Fatal(err)
	}
	g.tick(100)
	if !other.node.Status().Removed || g.leader() != leader {
		t.Errorf("after the restart:\n%s\n%s", g.describe(1), g.describe(2))
	}
}

// The leader of two commits its own removal, and the other does not hear that. The other cannot win a vote either,
// because its log is shorter.
func TestLeaderOfTwoStaysUntilTheOtherKnows(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		g := newGroup(t)
		g.every = 1
		g.grow(2)
		leader, other := g.nodes[1], g.nodes[2]
		other.hangs = true
		g.change(1, pb.ConfChangeRemoveNode, Peer{ID: 1})
		g.stabilize()
		g.cut = func(from, _ uint64) bool { return from == 1 }
		g.propose(1, "only the leader has this")
		g.stabilize()
		other.hangs = false
		g.tick(100)
		if restarts {
			g.crash(1, nil)
			if err := g.start(1, false); err != nil {
				t.Fatal(err)
			}
			g.tick(3)
		}
		if st := leader.node.Status(); len(st.Members) != 1 || st.Removed {
			t.Fatalf("it should have applied its removal, and stay: %s", g.describe(1))
		}
		g.cut = func(_, _ uint64) bool { return false }
		g.tick(100)
		if !leader.node.Status().Removed || g.leader() != other {
			t.Errorf("once they hear each other:\n%s\n%s", g.describe(1), g.describe(2))
		}
	}
}

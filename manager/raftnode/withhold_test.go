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
		return other.node.Status().Removed || errors.Is(refusal, ErrMemberRemoved)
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
	if !told() || g.leader() != leader {
		t.Errorf("after the restart:\n%s\n%s", g.describe(1), g.describe(2))
	}
}

package raftnode

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A learner never campaigns, so no refusal of a vote tells it that it was removed while it was down.
func TestLearnerHearsOfItsRemoval(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	if err := g.start(4, false); err != nil {
		t.Fatal(err)
	}
	g.change(1, pb.ConfChangeAddLearnerNode, peer(4))
	g.stabilize()
	g.crash(4, nil)
	g.change(1, pb.ConfChangeRemoveNode, peer(4))
	g.tick(3)
	if err := g.start(4, false); err != nil {
		t.Fatal(err)
	}
	g.stabilize()
	learner := g.nodes[4].node
	if st := learner.Status(); len(st.Members) != 4 || st.Members[3].Voter || st.Removed {
		t.Fatalf("it does not return as a learner: %+v", st)
	}
	g.tick(50)
	if st := learner.Status(); !st.Removed {
		t.Errorf("it goes on: %+v", st)
	}
}

package raftnode

import (
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A follower repeats a request that the leader has not answered in time. On a slow line, all answers are that late.
func TestLateAnswerServesOnlyEarlierReads(t *testing.T) {
	const follower = 2
	g := newGroup(t)
	g.grow(3)
	node := g.nodes[follower].node
	read := func() (done chan error) {
		_ = node.with(func(c *core) error { done = c.reads.add(); return nil })
		return done
	}
	g.holds = func(p parcel) bool {
		var m pb.Message
		return proto.Unmarshal(p.msg, &m) == nil && m.GetType() == pb.MsgReadIndexResp
	}

	early := read()
	for len(g.held) < 2 {
		g.tick(1)
	}
	late := read()
	g.stabilize()
	if len(early) > 0 {
		t.Fatal("a read has ended without an answer")
	}

	answers := slices.Clone(g.held)
	arrives := func(p parcel) {
		g.net = append(g.net, p)
		g.deliver(0)
		g.stabilize()
	}
	arrives(answers[0])
	if len(early) == 0 {
		t.Error("the answer to a request that was repeated meanwhile does not end its read")
	}
	arrives(answers[1])
	if len(late) > 0 {
		t.Error("a read has ended with the answer to a request from before it")
	}
	arrives(answers[2])
	if len(late) == 0 {
		t.Error("the answer to its own request does not end a read")
	}
}

package raftnode

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// appends returns the number of entries in each message that is on its way to a member.
func (g *group) appends(to uint64) (out []int) {
	for _, p := range g.net {
		m := &pb.Message{}
		if err := proto.Unmarshal(p.msg, m); err != nil {
			g.t.Fatal(err)
		}
		if p.to == to && m.GetType() == pb.MsgApp && len(m.GetEntries()) > 0 {
			out = append(out, len(m.GetEntries()))
		}
	}
	return out
}

// TestProposalsArePacked shows that proposals are collected while the leader writes its log, including those of other
// members. They are then sent as one message.
func TestProposalsArePacked(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	g.stabilize()
	all := []*proposal{g.propose(1, "first")}
	g.step(1, 0)
	if got := fmt.Sprint(g.appends(3)); got != "[1]" {
		t.Fatalf("the first proposal goes out as %s", got)
	}
	g.net = nil // the other members are slow; the next heartbeat detects that
	for i := range 4 {
		all = append(all, g.propose(1, fmt.Sprint("own", i)), g.propose(2, fmt.Sprint("forwarded", i)))
		for g.step(2, 0) {
		}
		for len(g.net) > 0 {
			g.deliver(0)
		}
		for g.step(1, 0) {
		}
	}
	if got := g.appends(3); len(got) > 0 {
		t.Fatalf("while the log is written, messages with %d entries go out", got)
	}
	g.step(1, 1)
	for g.step(1, 0) {
	}
	if got := fmt.Sprint(g.appends(3)); got != "[4 4]" { // forwarded proposals and its own
		t.Errorf("after the log was written, messages with %s entries go out", got)
	}
	g.tick(30)
	for _, p := range all {
		if got := p.answer(); !strings.HasPrefix(got, "ok ") {
			t.Errorf("a proposal: %s", got)
		}
	}
}

// TestSlowDiskOfTheLeader shows that the other members can commit entries although the leader's disk does not respond.
func TestSlowDiskOfTheLeader(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	for i := range 5 {
		p := g.propose(2, fmt.Sprint("x", i))
		for range 20 {
			g.step(1, 0)
			for _, id := range []uint64{2, 3} {
				for kind := range Work(4) {
					g.step(id, kind)
				}
			}
			for len(g.net) > 0 {
				g.deliver(0)
			}
		}
		if got := p.answer(); !strings.HasPrefix(got, "ok ") {
			t.Fatalf("proposal %d: %s", i, got)
		}
	}
}

package session

import (
	"io"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// receive passes the messages that steps return to a session, on one stream.
func receive(s *Session, steps ...func() *pb.ManagerMessage) {
	_ = s.receiveAll(script{next: func() (*pb.ManagerMessage, error) { // it returns the EOF
		if len(steps) == 0 {
			return nil, io.EOF
		}
		step := steps[0]
		steps = steps[1:]
		return step(), nil
	}}, make(chan struct{}, 1), nil)
}

func completeSet(revision uint64) func() *pb.ManagerMessage {
	return func() *pb.ManagerMessage {
		return &pb.ManagerMessage{Message: &pb.ManagerMessage_Complete{Complete: wire.AssignmentSetToProto(history(revision))}}
	}
}

func heartbeat(revision uint64) func() *pb.ManagerMessage {
	return func() *pb.ManagerMessage { return &pb.ManagerMessage{ConfirmedRevision: revision} }
}

func TestNextDaemonStartsFromTheAdvancedSet(t *testing.T) {
	cfg := journaled(t)
	s := New(cfg)
	nextHas := func(when string, revision, tables uint64, nodes int) {
		t.Helper()
		got := New(cfg).Read()
		want := Reading{Have: true, Set: history(revision)}
		if outline(got) != outline(want) || got.Set.TablesRevision != tables || len(got.Set.Nodes) != nodes {
			t.Errorf("%s, the next daemon has %s with tables of %d and nodes %v",
				when, outline(got), got.Set.TablesRevision, got.Set.Nodes)
		}
	}
	advanced := history(5)
	nodes := len(advanced.Nodes)
	advanced.TablesRevision, advanced.Tasks = 9, nil
	advanced.Nodes["new"] = model.Node{ID: "new"}
	receive(s, completeSet(5), func() *pb.ManagerMessage {
		s.StoreAdvanced(advanced)
		nextHas("before a save", 5, 9, nodes+1)
		saveNow(s)
		nextHas("after a save", 5, 9, nodes+1)
		return delta(5, 6)
	})
	nextHas("after a delta", 6, 0, nodes)
	s.StoreAdvanced(advanced)
	nextHas("after an outdated advanced set", 6, 0, nodes)
}

func TestHeartbeatsConfirmOnlyTheCurrentSet(t *testing.T) {
	s := New(journaled(t))
	confirmed := func(when string, want uint64, hasTimeout bool) {
		t.Helper()
		if r := s.Read(); r.Confirmed != want || r.ConfirmTimeout > 0 != hasTimeout {
			t.Errorf("%s, revision %d is confirmed, with a timeout of %v", when, r.Confirmed, r.ConfirmTimeout)
		}
	}
	receive(s, heartbeat(4), completeSet(5), heartbeat(0))
	confirmed("by an older manager", 0, false)
	receive(s, completeSet(5), heartbeat(7))
	confirmed("by a heartbeat", 7, true)
	receive(s, completeSet(8), func() *pb.ManagerMessage { return delta(9, 10) }, heartbeat(11))
	confirmed("after a gap", 0, true)
	s.ended()
	confirmed("without a session", 0, false)
}

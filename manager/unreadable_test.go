package manager

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	raftpb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/transport"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// newerEntry returns an entry with a command that this version does not know.
func newerEntry(t *testing.T) []byte {
	t.Helper()
	b, err := proto.Marshal(&pb.Batch{Actor: "newer", Commands: []*pb.Command{{}}})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestUnreadableProposalIsRefused lets a manager of a newer version propose a command that this version does not know.
func TestUnreadableProposalIsRefused(t *testing.T) {
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	leader, others := leaderOf(t, []*running{m1, m2})
	other := others[0]
	if _, err := leader.node.Load().Propose(t.Context(), newerEntry(t)); !errors.Is(err, raftnode.ErrRefused) {
		t.Fatalf("got %v", err)
	}
	from, to := other.Raft().ID, leader.Raft().ID
	msg, err := proto.Marshal(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &from, To: &to, Entries: []*raftpb.Entry{
		{Type: raftpb.EntryNormal.Enum(), Data: append(append([]byte{1}, make([]byte, 16)...), newerEntry(t)...)},
		{Type: raftpb.EntryNormal.Enum(), Data: []byte{99}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	s, err := pb.NewRaftClient(leader.connect(t, other.cfg.Identity)).Messages(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Send(&pb.RaftMessages{ClusterId: string(other.cfg.Identity.ClusterID()), From: from, To: to, Messages: [][]byte{msg}}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Recv(); err != nil { // the stream continues, because raft needs it for other messages
		t.Fatal(err)
	}
	for name, m := range map[string]*running{"a": leader, "b": other} {
		if _, err := m.admin(t).CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: name}}); err != nil {
			t.Fatal(err)
		}
	}
}

// blind is a state machine that accepts all entries.
type blind struct{}

func (blind) Apply(entries []raftnode.Entry) ([]any, error) { return make([]any, len(entries)), nil }
func (blind) Snapshot() (io.WriterTo, error)                { return &bytes.Buffer{}, nil }
func (blind) Restore(r io.Reader) error                     { _, err := io.Copy(io.Discard, r); return err }

// TestUnreadableEntryQuarantines has an entry in the log that this version cannot read. The manager must stop with an
// error that describes the solution, and its daemon must be able to continue.
func TestUnreadableEntryQuarantines(t *testing.T) {
	m := initCluster(t)
	m.stop()
	s, err := loadRaftIdentity(vfs.OS{}, m.cfg.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	cluster, self := string(m.cfg.Identity.ClusterID()), raftnode.Peer{ID: s.ID, NodeID: string(m.cfg.Identity.NodeID()), Addr: "127.0.0.1:1"}
	node, err := raftnode.Open(raftnode.Config{
		ID: s.ID, NodeID: self.NodeID, Addr: self.Addr, ClusterID: cluster, FS: vfs.OS{}, Dir: m.raftDir(), Key: s.Key,
		StateMachine: blind{}, Transport: transport.New(transport.Config{ClusterID: cluster, Self: self, Dial: m.dial}),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- node.Run(ctx) }()
	if _, err := node.Propose(t.Context(), newerEntry(t)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}

	again := start(t, m.cfg)
	again.mayFail = true
	select {
	case <-again.ended:
	case <-time.After(testwait.Limit):
		t.Fatal("the manager goes on")
	}
	if err := again.stop(); !errors.Is(err, raftnode.ErrQuarantined) || !strings.Contains(err.Error(), "install the version") || strings.Contains(err.Error(), "remove ") {
		t.Fatalf("it ended with %v", err)
	}
}

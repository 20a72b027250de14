// Package raftnode replicates a state among the managers. It combines go.etcd.io/raft/v3 with the log and snapshots on
// the disk and with the membership of the group. It does not depend on the content of that state. DESIGN.md describes
// the design and its reasons.
package raftnode

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
)

// Entry is a committed proposal.
type Entry struct {
	Index, Term uint64
	// ID is the id of the proposal. The same proposal can be committed twice, because it is repeated if a leader is
	// lost. The state machine applies the first and returns the same result for the second.
	ID   [16]byte
	Data []byte
}

// StateMachine holds the replicated state. Its methods are never called concurrently. If it also implements Hasher, the
// members compare their states.
type StateMachine interface {
	// Apply applies committed entries in order and returns one result for each. An error stops the node. If this
	// version of the program cannot read an entry, the error must be ErrUnreadable.
	Apply(entries []Entry) ([]any, error)
	// Snapshot returns an image of the current state. It must be cheap. The image is written while Apply continues.
	Snapshot() (io.WriterTo, error)
	// Restore replaces the state by an image. After an error the state is undefined, but Restore may be called again.
	Restore(r io.Reader) error
}

// Checker is a StateMachine that can reject proposals which it could not apply. They then never enter the log. Check
// may be called at any time.
type Checker interface{ Check(data []byte) error }

// Peer identifies a member of the group and its address.
type Peer struct {
	// ID is the member's raft id. It is never 0 and never reused after a removal.
	ID     uint64
	NodeID string
	Addr   string // HOST:PORT
}

// Member is a member of the group, as this node sees it.
type Member struct {
	Peer
	// Voter is false for a learner.
	Voter bool
	// Active is set if a message of the member arrived within an election timeout. A follower only gets messages from
	// the leader.
	Active bool
	// Match is the last index of the member's log that the leader knows of. It is 0 on a follower.
	Match uint64
}

// Status is a node's view of the group.
type Status struct {
	ID         uint64
	Leader     uint64 // 0 if unknown
	LeaderAddr string
	IsLeader   bool
	// LeaderLost is the time since when no leader has been known. It only has a meaning while Leader is 0. LeaderKnown
	// is set if one was known since the node was opened.
	LeaderLost  time.Time
	LeaderKnown bool
	Term        uint64
	Commit      uint64
	Applied     uint64
	Members     []Member // by ID
	// Removed is set if this node is no longer a member.
	Removed bool
	// Quarantined is the reason why the node is quarantined, or empty.
	Quarantined string
	// DiskFull is set if the node cannot store entries.
	DiskFull bool
	// LeftBehind is set while the node's disk hangs and the others go on without it.
	LeftBehind bool
	// ReadsAnswered counts the leader's answers to Linearize. Each proves a quorum, and a link in both directions.
	ReadsAnswered uint64
}

// LeaderChange is an event on the channel of Leadership. IsLeader is only set after the node has applied everything
// that was committed before its term, so that its state is up to date.
type LeaderChange struct {
	Term     uint64
	IsLeader bool
	Leader   uint64 // 0 if unknown
}

// Caller is the sender of messages, as identified by its certificate and its messages.
type Caller struct {
	ID      uint64 // the member that it claims to be
	NodeID  string
	Expired bool // its certificate has expired
}

// Transport sends messages to the other members.
type Transport interface {
	// Run runs the transport until ctx ends. It passes incoming messages to r.
	Run(ctx context.Context, r Receiver) error
	// Send sends messages to a member. It never blocks. If it loses messages, it calls Receiver.Unreachable.
	Send(to Peer, msgs []*pb.Message)
	// SendSnapshot sends a message of type MsgSnap with an image. It does not block, and calls done once.
	SendSnapshot(to Peer, msg *pb.Message, open func() (io.ReadCloser, error), done func(error))
}

// Receiver receives the messages of a transport. Node implements it.
type Receiver interface {
	// Admit returns an error if a node may not send messages as a member. It is called before each batch of messages.
	Admit(c Caller) error
	Step(msg *pb.Message) error
	// ReceiveSnapshot stores the image of a message of type MsgSnap, and then processes the message.
	ReceiveSnapshot(ctx context.Context, msg *pb.Message, image io.Reader) error
	// Learn records the address of a member before the log contains it.
	Learn(p Peer)
	Unreachable(id uint64)
	// HearRemoval records that another member refuses this node, because it was removed from the group.
	HearRemoval()
}

// Config configures a node. Fields without a default are required.
type Config struct {
	ID        uint64
	NodeID    string
	Addr      string // HOST:PORT at which the other members reach this node
	ClusterID string

	FS  vfs.FS
	Dir string
	Key []byte // 32 bytes; encrypts the log and the snapshots

	StateMachine StateMachine
	Transport    Transport
	Logger       *slog.Logger

	// Bootstrap creates a new group with this member alone, if the directory is empty.
	Bootstrap bool
	// MustExist refuses an empty directory with ErrQuarantined. It is for a member that has acknowledged entries and
	// votes before. If it has lost them, it must not take part with the same ID.
	MustExist bool
	// Peers are the members that are known in advance. They count until the log contains the table of members.
	Peers []Peer

	TickInterval     time.Duration // default 100 ms
	ElectionTicks    int           // default 10
	HeartbeatTicks   int           // between heartbeats of a leader, default 1; at most a third of ElectionTicks
	SnapshotEvery    uint64        // entries, default 10000
	SnapshotBytes    uint64        // bytes of entries per snapshot, default 8 MiB; more for a large state
	SegmentSize      int64         // bytes, default 16 MiB
	MaxInflightBytes int64         // bytes of proposals without an answer, default 64 MiB

	// The members compare their states after AuditEvery entries, or after AuditTicks ticks if there were any entries.
	// Build identifies the program, because only hashes of the same build can be compared.
	AuditEvery uint64 // entries, default 1000
	AuditTicks uint64 // default 600
	Build      string

	// AwaitTurn lets a simulation choose the order of the goroutines of Run. Each calls it before it works. It may be nil.
	AwaitTurn func(context.Context, Work)
}

func (c *Config) defaults() {
	def(&c.TickInterval, 100*time.Millisecond)
	def(&c.ElectionTicks, 10)
	def(&c.HeartbeatTicks, 1)
	def(&c.SnapshotEvery, 10000)
	def(&c.SnapshotBytes, 8<<20)
	def(&c.MaxInflightBytes, 64<<20)
	def(&c.AuditEvery, 1000)
	def(&c.AuditTicks, 600)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
}

func def[T comparable](v *T, d T) { *v = cmp.Or(*v, d) }

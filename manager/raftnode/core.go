package raftnode

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// core is the state of the node, without goroutines and I/O. Its methods only change that state; ready returns the I/O
// that must follow.
type core struct {
	cfg        *Config
	raw        *raft.RawNode
	storage    *storage
	members    members
	conf       *pb.ConfState
	addrs      addrs             // addresses that the members table does not contain yet
	heard      map[uint64]uint64 // by member: the tick of its last message
	ticks      uint64
	graceTicks uint64 // added to the election timeout while this process runs late
	term       uint64
	leaderID   uint64
	leaderTick uint64 // the tick of the last message from the leader
	isLeader   bool
	applied    uint64
	appliedAt  uint64 // the term of the last applied entry
	bytes      uint64 // of entries applied since the last snapshot
	imageSize  uint64 // size of the last snapshot of this run, in bytes
	removed    bool
	full       bool   // the disk has no room for entries
	sentToLog  uint64 // index of the last entry that was passed to the log
	proposals  proposals
	reserved   *reservation // nil if there is none
	writes     writes
	reads      reads
	audits     audits
	withheld   withheld
	calls      []*pb.Message // of callVoters, until ready returns them
}

// output is work for other goroutines. The three kinds may run concurrently, but each must be done in order.
type output struct {
	msgs    []*pb.Message // to other members
	appends []*pb.Message // to the log
	applies []*pb.Message // to the state machine
}

func (o output) empty() bool { return len(o.msgs)+len(o.appends)+len(o.applies) == 0 }

func newCore(cfg *Config, s *storage, m members) (*core, error) {
	c := &core{
		cfg: cfg, storage: s, members: m, conf: s.snap.Conf,
		addrs: newAddrs(cfg.Peers), heard: map[uint64]uint64{},
		applied: s.snap.Index, appliedAt: s.snap.Term,
		proposals: newProposals(), reads: newReads(cfg.ID),
		removed:  m.releases(cfg.ID),
		withheld: withheld{stored: s.hard.GetCommit()},
		audits:   newAudits(cfg.StateMachine, s.hard.GetCommit()),
	}
	raw, err := raft.NewRawNode(&raft.Config{
		ID:                       cfg.ID,
		ElectionTick:             cfg.ElectionTicks,
		HeartbeatTick:            cfg.HeartbeatTicks,
		Storage:                  s,
		Applied:                  s.snap.Index,
		AsyncStorageWrites:       true,
		MaxSizePerMsg:            1 << 20,
		MaxCommittedSizePerReady: 16 << 20,
		// Uncommitted entries fit into one segment of the log, so that a full disk is noticed in time.
		MaxUncommittedEntriesSize: maxUncommitted,
		MaxInflightMsgs:           256,
		MaxInflightBytes:          8 << 20,
		CheckQuorum:               true,
		PreVote:                   true,
		StepDownOnRemoval:         true,
		Logger:                    raftLogger{cfg.Logger},
	})
	c.raw = raw
	return c, err
}

// tick advances the clock by one tick.
func (c *core) tick() {
	c.ticks++
	c.tickRaft()
	c.proposals.expire(c.ticks, uint64(c.cfg.ElectionTicks))
	c.reads.expire(c.ticks, uint64(c.cfg.ElectionTicks))
	c.tellAddrs()
	c.callVoters()
	c.watchDisk()
	if c.isLeader {
		c.promote()
		c.audit()
	}
	if c.isLeader && c.full && c.ticks%uint64(c.cfg.ElectionTicks) == 0 {
		c.transferLeadership()
	}
}

// transferLeadership transfers the leadership to the active voter with the longest log, because this node cannot store
// entries.
func (c *core) transferLeadership() {
	if next, ok := Successor(c.cfg.ID, c.memberStatus(c.raw.Status(), c.ticks)); ok {
		c.raw.TransferLeader(next.ID)
	}
}

// ready returns the pending work. The output is empty if there is none.
func (c *core) ready() output {
	c.follow()
	c.propose()
	c.read()
	out := output{msgs: c.calls}
	c.calls = nil
	if !c.raw.HasReady() {
		return out
	}
	rd := c.raw.Ready()
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			out.appends = append(out.appends, m)
			c.beginWrite()
			if es := m.GetEntries(); len(es) > 0 {
				c.sentToLog = es[len(es)-1].GetIndex()
			}
		case raft.LocalApplyThread:
			out.applies = append(out.applies, m)
		default:
			if !c.withhold(m) {
				out.msgs = append(out.msgs, m)
			}
		}
	}
	if !c.isLeader && c.leftBehind() {
		out.msgs = nil // so it wins no election, and the leader treats it as down
	}
	for _, rs := range rd.ReadStates {
		c.reads.answer(rs, c.applied)
	}
	return out
}

// follow updates the known leader and term. If either has changed, it repeats all proposals and reads that have no
// answer.
func (c *core) follow() {
	st := c.raw.BasicStatus()
	leader, term, isLeader := st.Lead, st.HardState.GetTerm(), st.RaftState == raft.StateLeader
	if leader == c.leaderID && term == c.term && isLeader == c.isLeader {
		return
	}
	c.leaderID, c.term, c.isLeader = leader, term, isLeader
	c.proposals.again()
	c.reads.repeatRequests()
}

// current reports whether the node is the leader and has applied everything that was committed before its term.
func (c *core) current() bool { return c.isLeader && c.appliedAt == c.term }

var errMessage = errors.New("raftnode: malformed message")

// step processes a message from another member.
func (c *core) step(m *pb.Message) error {
	if err := c.check(m); err != nil {
		return err
	}
	if !c.acceptsFrom(m) {
		return nil
	}
	if m.GetType() != pb.MsgTransferLeader {
		c.heard[m.GetFrom()] = c.ticks
	}
	switch {
	case m.GetType() == pb.MsgReadIndex && c.isLeader && !c.current():
		return nil // the sender will ask again
	case m.GetType() == pb.MsgTimeoutNow && (c.full || c.writes.hang):
		return nil // a node that cannot store entries should not lead
	case m.GetType() == pb.MsgProp && c.full, m.GetType() == pb.MsgApp && len(m.GetEntries()) > 0 && c.full:
		return nil // what is left of the disk is for votes
	}
	if c.lacksAcknowledged(m) {
		return errOlderCopy
	}
	if m.GetType() == pb.MsgProp && c.isLeader {
		c.proposals.forward(m.GetEntries())
		return nil
	}
	if err := c.takeIntroductions(m); err != nil {
		return err
	}
	c.recordLeaderTick(m)
	err := c.raw.Step(m)
	if errors.Is(err, raft.ErrProposalDropped) || errors.Is(err, raft.ErrStepPeerNotFound) {
		return nil
	}
	return err
}

// errOlderCopy reports that this member has lost entries that it had acknowledged.
var errOlderCopy = errors.New(
	"its log lacks entries that it has acknowledged to the leader: was an older copy of its directory put back?")

// lacksAcknowledged reports whether a heartbeat commits entries that are missing in this member's log. raft would
// panic. A leader only sends the commit index up to entries that the member has acknowledged, and the member had stored
// these durably.
func (c *core) lacksAcknowledged(m *pb.Message) bool {
	if m.GetType() != pb.MsgHeartbeat || m.GetTerm() < c.raw.BasicStatus().HardState.GetTerm() {
		return false
	}
	last, err := c.storage.LastIndex()
	return err == nil && m.GetCommit() > last
}

// check rejects messages that would make raft panic.
func (c *core) check(m *pb.Message) error {
	bad := func(why string) error {
		return fmt.Errorf("%w: %s from %x: %s", errMessage, m.GetType(), m.GetFrom(), why)
	}
	switch {
	case m == nil:
		return errMessage
	case raft.IsLocalMsg(m.GetType()) || m.GetType() == pb.MsgForgetLeader || m.GetType() > pb.MsgForgetLeader:
		return bad("a message of this type does not travel")
	case m.GetFrom() == 0 || m.GetFrom() == c.cfg.ID && m.GetType() != pb.MsgTransferLeader || raft.IsLocalMsgTarget(m.GetFrom()):
		return bad("no such sender")
	case m.GetTo() != c.cfg.ID:
		return bad(fmt.Sprintf("it is for %x", m.GetTo()))
	}
	switch m.GetType() {
	case pb.MsgProp:
		if len(m.GetEntries()) == 0 {
			return bad("no entries")
		}
		for _, e := range m.GetEntries() {
			if e.GetType() == pb.EntryNormal {
				continue
			}
			if _, _, err := decodeConfEntry(e); err != nil {
				return bad(err.Error())
			}
		}
	case pb.MsgReadIndex, pb.MsgReadIndexResp:
		if len(m.GetEntries()) != 1 {
			return bad("no request")
		}
	case pb.MsgHeartbeatResp:
		if n := len(m.GetContext()); n != 0 && n != 8 {
			return bad("its context has a wrong length")
		}
	case pb.MsgApp:
		for i, e := range m.GetEntries() {
			if e.GetIndex() != m.GetIndex()+1+uint64(i) || e.GetTerm() > m.GetTerm() {
				return bad("its entries do not follow on each other")
			}
		}
	case pb.MsgSnap:
		meta := m.GetSnapshot().GetMetadata()
		if meta.GetIndex() == 0 || meta.GetTerm() == 0 || len(meta.GetConfState().GetVoters()) == 0 {
			return bad("no snapshot")
		}
	}
	return nil
}

// decodeConfEntry decodes the membership change in an entry.
func decodeConfEntry(e *pb.Entry) (*pb.ConfChange, change, error) {
	if e.GetType() != pb.EntryConfChange {
		return nil, change{}, fmt.Errorf("unknown type of entry %d", e.GetType())
	}
	cc := &pb.ConfChange{}
	if err := proto.Unmarshal(e.GetData(), cc); err != nil {
		return nil, change{}, err
	}
	ch, err := decodeChange(cc)
	return cc, ch, err
}

// active reports whether the last message of a member came within an election timeout.
func (c *core) active(id uint64) bool { return c.activeAt(id, c.ticks) }

func (c *core) activeAt(id, tick uint64) bool {
	heard, ok := c.heard[id]
	return id == c.cfg.ID || ok && tick-heard <= uint64(c.cfg.ElectionTicks)
}

package raftnode

import (
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/manager/raftnode/snap"
)

// applyDone processes entries that the state machine has applied: it answers their proposals and applies the membership
// changes among them.
func (c *core) applyDone(msgs []*pb.Message, done applyResults) error {
	for _, m := range msgs {
		for _, e := range m.GetEntries() {
			c.applied, c.appliedAt = e.GetIndex(), e.GetTerm()
			c.bytes += uint64(len(e.GetData()))
			if e.GetType() == pb.EntryNormal {
				c.applyAudit(e, done.hashes)
				continue
			}
			if err := c.applyChange(e); err != nil {
				return err
			}
		}
		for _, r := range m.GetResponses() {
			if err := c.raw.Step(r); err != nil {
				return err
			}
		}
	}
	for i, e := range done.entries {
		c.proposals.finish(e.ID, result{value: done.results[i]})
	}
	c.reads.appliedTo(c.applied)
	c.campaignAlone()
	return nil
}

// campaignAlone starts an election at once if this node is the only voter, because no other node can lead.
func (c *core) campaignAlone() {
	if m := c.members.byID[c.cfg.ID]; !m.voter || c.members.voters() != 1 {
		return
	}
	st := c.raw.BasicStatus()
	if st.Lead == 0 && st.RaftState == raft.StateFollower && c.applied == st.HardState.GetCommit() {
		_ = c.raw.Campaign() // if it fails, the election timeout triggers another election
	}
}

// applyChange applies one membership change.
func (c *core) applyChange(e *pb.Entry) error {
	cc, ch, err := decodeConfEntry(e)
	if err != nil {
		return withAdvice(c.cfg.Dir, fmt.Errorf("%w: entry %d: %w", ErrUnreadable, e.GetIndex(), err))
	}
	changed, err := c.members.apply(cc.GetType(), ch.peer)
	if changed {
		c.conf = c.raw.ApplyConfChange(cc)
		c.storage.setConfIndex(e.GetIndex())
		c.forgetAddr(ch.peer.ID)
		c.cfg.Logger.Info("raft members changed", "change", cc.GetType().String(), "member", fmt.Sprintf("%x", cc.GetNodeId()), "peer", ch.peer.NodeID, "addr", ch.peer.Addr)
		c.removed = c.removed || c.members.releases(c.cfg.ID)
	}
	c.proposals.finish(ch.id, result{err: err})
	return nil
}

// restored updates the core after the state machine was restored from a snapshot.
func (c *core) restored(m snap.Meta) error {
	table, err := decodeMembers(m.Members)
	if err != nil {
		return err
	}
	for id, was := range c.members.byID {
		if table.byID[id].Peer != was.Peer {
			c.forgetAddr(id)
		}
	}
	c.members, c.conf = table, m.Conf
	c.removed = c.removed || table.releases(c.cfg.ID)
	c.applied, c.appliedAt, c.bytes = m.Index, m.Term, 0
	c.storage.setConfIndex(m.Index)
	c.reads.appliedTo(c.applied)
	return nil
}

// mostLog limits the size of the entries between two snapshots, in bytes. It matters for a large state.
const mostLog = 64 << 20

// snapshotDue reports whether a snapshot is due. The entries since the last one stay in memory. They may become as
// large as that snapshot, so that a large state is not rewritten after every few changes. The log can grow far
// beyond that while a snapshot is being written. Further snapshots then shorten it, because each start reads all of it.
func (c *core) snapshotDue() bool {
	most := max(c.cfg.SnapshotBytes, min(c.imageSize, mostLog))
	last := c.storage.snapIndex()
	return c.applied > last && (c.applied-last >= c.cfg.SnapshotEvery || c.bytes >= most || c.storage.size() > 3*most)
}

// meta describes a snapshot of the current state.
func (c *core) meta() (snap.Meta, error) {
	table, err := c.members.encode()
	return snap.Meta{Index: c.applied, Term: c.appliedAt, Conf: proto.Clone(pb.EnsureConfState(c.conf)).(*pb.ConfState), Members: table}, err
}

// newChange returns a proposal for a membership change.
func newChange(typ pb.ConfChangeType, p Peer) (*proposal, error) {
	out := newProposal(nil)
	ctx, err := change{id: out.id, peer: p}.encode()
	if err != nil {
		return nil, err
	}
	out.typ = pb.EntryConfChange
	out.data, err = proto.Marshal(&pb.ConfChange{Type: typ.Enum(), NodeId: &p.ID, Context: ctx})
	return out, err
}

// caughtUp is the number of entries by which a learner may be behind and still become a voter.
const caughtUp = 128

// promote proposes to make the first learner that has caught up a voter. It proposes one change at a time, because raft
// accepts no more.
func (c *core) promote() {
	for _, p := range c.proposals.pending {
		if p.typ != pb.EntryNormal {
			return
		}
	}
	var ready uint64
	commit := c.raw.BasicStatus().HardState.GetCommit()
	c.raw.WithProgress(func(id uint64, typ raft.ProgressType, pr tracker.Progress) {
		if typ == raft.ProgressTypeLearner && pr.State == tracker.StateReplicate && pr.RecentActive &&
			pr.Match+caughtUp >= commit && (ready == 0 || id < ready) {
			ready = id
		}
	})
	m, ok := c.members.byID[ready]
	if ready == 0 || !ok {
		return
	}
	if p, err := newChange(pb.ConfChangeAddNode, m.Peer); err == nil {
		c.proposals.add(p)
	}
}

package raftnode

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/swarmnet/swarmnet/manager/raftnode/snap"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/raftnode/wal"
)

// appendJob is a job for the goroutine that writes the log. Exactly one of its fields is set.
type appendJob struct {
	msg     *pb.Message // MsgStorageAppend
	took    *snap.Meta  // a snapshot was stored
	reserve bool        // the disk was full: check whether it has room again
}

// groupBytes limits the size of one write to the log. Only the last message of a write may exceed it.
const groupBytes = 4 << 20

// stepLog writes all waiting messages, and groups them so that many share one fsync. It sends the responses to a
// message when that message is durable.
func (n *Node) stepLog() (bool, error) {
	jobs := n.appends.take()
	if len(jobs) == 0 {
		return false, n.wal.Mark()
	}
	for len(jobs) > 0 {
		switch job := jobs[0]; {
		case job.reserve:
			n.wal.Reserve()
			jobs = jobs[1:]
		case job.took != nil:
			err := n.tookSnapshot(*job.took)
			if errors.Is(err, vfs.ErrNoSpace) {
				n.appends.pushFront(jobs)
				return false, n.setFull(true)
			}
			if err != nil {
				return false, err
			}
			jobs = jobs[1:]
		default:
			k, err := n.appendGroup(jobs)
			if errors.Is(err, vfs.ErrNoSpace) {
				// Nothing was written. The message waits for room and gets no response meanwhile. The other members
				// continue.
				n.appends.pushFront(jobs)
				return false, n.setFull(true)
			}
			if err != nil {
				return false, err
			}
			jobs = jobs[k:]
		}
		if err := n.setFull(n.wal.Full()); err != nil {
			return false, err
		}
	}
	return true, nil
}

// appendGroup writes the first messages of jobs as one batch and returns their number.
func (n *Node) appendGroup(jobs []appendJob) (int, error) {
	var b wal.Batch
	var msgs []*pb.Message
	size := 0
	for _, job := range jobs {
		m := job.msg
		if m == nil || size > groupBytes || len(msgs) > 0 && !raft.IsEmptySnap(m.GetSnapshot()) {
			break
		}
		msgs = append(msgs, m)
		size += collect(&b, m)
		if b.Install != nil {
			break
		}
	}
	if b.Hard != nil || b.Install != nil || len(b.Entries) > 0 {
		if err := n.wal.Append(b, n.mustSync(b)); err != nil {
			return 0, fmt.Errorf("raftnode: %w", err)
		}
	}
	for _, m := range msgs {
		if err := n.appended(m); err != nil {
			return 0, err
		}
	}
	return len(msgs), nil
}

// mustSync reports whether a batch must be durable before its messages are answered. This is not necessary for a new
// commit index, because raft can find it again from the entries. It is necessary if membership changes become
// committed, because a member that restarts only knows the members from committed changes.
func (n *Node) mustSync(b wal.Batch) bool {
	if b.Install != nil || len(b.Entries) > 0 {
		return true
	}
	last := n.wal.Hard()
	return b.Hard.Term != last.Term || b.Hard.Vote != last.Vote || n.storage.changesMembers(last.Commit, b.Hard.Commit)
}

// collect adds the durable data of a message to a batch.
func collect(b *wal.Batch, m *pb.Message) (size int) {
	if s := m.GetSnapshot(); !raft.IsEmptySnap(s) {
		b.Install = &wal.Pointer{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm()}
	}
	b.Entries = append(b.Entries, m.GetEntries()...)
	if m.Term != nil {
		b.Hard = &wal.HardState{Term: m.GetTerm(), Vote: m.GetVote(), Commit: m.GetCommit()}
	}
	for _, e := range m.GetEntries() {
		size += len(e.GetData()) + 16
	}
	return size
}

// appended makes the data of a durable message visible to raft, and sends the responses.
func (n *Node) appended(m *pb.Message) error {
	if s := m.GetSnapshot(); !raft.IsEmptySnap(s) {
		if err := n.install(s); err != nil {
			return err
		}
	}
	if err := n.storage.append(m.GetEntries()); err != nil {
		return fmt.Errorf("raftnode: %w", err)
	}
	return n.deliver(m)
}

// deliver sends the messages that waited for a write, to this node's raft or to other members.
func (n *Node) deliver(written *pb.Message) error {
	type parcel struct {
		to  Peer
		msg *pb.Message
	}
	var out []parcel
	err := n.with(func(c *core) error {
		c.endWrite()
		for _, r := range append(c.commitStored(written.GetCommit()), written.GetResponses()...) {
			if r.GetTo() == c.cfg.ID {
				// A leader that removed itself is no longer in its own list of members.
				if err := c.raw.Step(r); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) {
					return err
				}
			} else if to, ok := c.recipient(r.GetTo()); ok {
				if err := c.introduce(r); err != nil {
					return err
				}
				out = append(out, parcel{to, r})
			}
		}
		return nil
	})
	for _, p := range out {
		n.send(p.to, []*pb.Message{p.msg})
	}
	return err
}

// install replaces the state by a snapshot from the leader, which is already on the disk. It first applies the entries
// that were committed before, so that the state machine gets entries and snapshots in order.
func (n *Node) install(s *pb.Snapshot) error {
	n.applying.Lock()
	defer n.applying.Unlock()
	if err := n.applyWaiting(); err != nil {
		return err
	}
	p := wal.Pointer{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm()}
	meta, err := n.restore(p)
	if err != nil {
		return withAdvice(n.cfg.Dir, err)
	}
	n.storage.install(meta)
	n.cfg.Logger.Info("raft state replaced by the leader's snapshot", "index", p.Index)
	if err := n.with(func(c *core) error { return c.restored(meta) }); err != nil {
		return err
	}
	if err := n.snaps.Keep(p.Index); err != nil {
		return fmt.Errorf("raftnode: %w", err)
	}
	return n.compact(p.Index)
}

// tookSnapshot records a new snapshot in the log. It then removes the log entries that the older of the two kept
// snapshots covers.
func (n *Node) tookSnapshot(m snap.Meta) error {
	if p := n.wal.Pointers(); len(p) > 0 && p[len(p)-1].Index >= m.Index {
		return nil // a newer snapshot came from the leader meanwhile
	}
	err := n.wal.Append(wal.Batch{Snapshot: &wal.Pointer{Index: m.Index, Term: m.Term}}, true)
	if err != nil {
		return fmt.Errorf("raftnode: %w", err)
	}
	var keep []uint64
	for _, p := range n.wal.Pointers() {
		keep = append(keep, p.Index)
	}
	older := uint64(0)
	if len(keep) > 1 {
		older = keep[0]
	}
	n.storage.setSnapshot(m, older)
	if err := n.snaps.Keep(keep...); err != nil {
		return fmt.Errorf("raftnode: %w", err)
	}
	return n.compact(older)
}

func (n *Node) setFull(full bool) error {
	return n.locked(func(c *core) error {
		if full != c.full {
			c.full = full
			c.cfg.Logger.Warn("raft disk", "full", full)
		}
		return nil
	})
}

func (n *Node) fullDisk() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.core.full
}

func (n *Node) compact(index uint64) error {
	if err := n.wal.Compact(index); err != nil {
		return fmt.Errorf("raftnode: %w", err)
	}
	return nil
}

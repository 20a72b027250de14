package raftnode

import (
	"cmp"
	"crypto/rand"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

const (
	entryVersion = 1
	entryHead    = 1 + 16 // the version and the proposal's id
	// The following limits apply to one message to raft.
	batchEntries = 1024
	batchBytes   = 512 << 10
	// maxUncommitted limits the size of the uncommitted entries that a leader accepts, in bytes.
	maxUncommitted = 8 << 20
)

// proposal is an entry with a waiting caller.
type proposal struct {
	id    [16]byte
	typ   pb.EntryType
	data  []byte // of the entry
	seq   uint64 // order of arrival
	sent  uint64 // the tick at which it was sent; only valid if queue is false
	queue bool   // it is waiting to be sent
	done  chan result
}

type result struct {
	value any
	err   error
}

// proposals holds the proposals without an answer.
type proposals struct {
	pending map[[16]byte]*proposal
	unsent  []*proposal
	bytes   int64
	seq     uint64
	// forwarded are entries from other members that this leader has not passed to raft yet.
	forwarded      []*pb.Entry
	forwardedBytes int
}

func newProposals() proposals { return proposals{pending: map[[16]byte]*proposal{}} }

func newProposal(data []byte) *proposal {
	p := &proposal{typ: pb.EntryNormal, done: make(chan result, 1)}
	rand.Read(p.id[:])
	p.data = append(append(append(make([]byte, 0, entryHead+len(data)), entryVersion), p.id[:]...), data...)
	return p
}

func (p *proposal) setID(id [16]byte) {
	p.id = id
	copy(p.data[1:entryHead], id[:])
}

// decodeEntry decodes the proposal in a normal entry.
func decodeEntry(e *pb.Entry) (Entry, bool) {
	b := e.GetData()
	if len(b) < entryHead || b[0] != entryVersion {
		return Entry{}, false
	}
	out := Entry{Index: e.GetIndex(), Term: e.GetTerm(), Data: b[entryHead:]}
	copy(out.ID[:], b[1:])
	return out, true
}

func (ps *proposals) add(p *proposal) {
	ps.finish(p.id, result{err: ErrRepeated})
	ps.seq++
	p.seq = ps.seq
	ps.pending[p.id] = p
	ps.bytes += int64(len(p.data))
	ps.enqueue(p)
}

// forward accepts entries from other members, as far as there is room. The members send the rest again.
func (ps *proposals) forward(entries []*pb.Entry) {
	for _, e := range entries {
		if ps.forwardedBytes+len(e.GetData()) > maxUncommitted {
			return
		}
		ps.forwarded = append(ps.forwarded, e)
		ps.forwardedBytes += len(e.GetData())
	}
}

func (ps *proposals) enqueue(p *proposal) {
	if !p.queue {
		p.queue = true
		ps.unsent = append(ps.unsent, p)
	}
}

// markSent takes a proposal out of the queue that was passed to raft out of turn.
func (ps *proposals) markSent(p *proposal, now uint64) {
	p.queue, p.sent = false, now
	ps.unsent = slices.DeleteFunc(ps.unsent, func(o *proposal) bool { return o == p })
}

// finish answers a proposal, if it came from this node.
func (ps *proposals) finish(id [16]byte, r result) {
	if p := ps.pending[id]; p != nil {
		ps.drop(p)
		p.done <- r
	}
}

// drop removes a proposal that was answered or has no waiting caller any more.
func (ps *proposals) drop(p *proposal) {
	if ps.pending[p.id] == p {
		delete(ps.pending, p.id)
		ps.bytes -= int64(len(p.data))
	}
}

// again queues all proposals again in their original order, because the previous leader may have lost them.
func (ps *proposals) again() {
	ps.unsent = nil
	for _, p := range ps.pending {
		p.queue = false
		ps.enqueue(p)
	}
	ps.sort()
}

// sort restores the original order of the queued proposals.
func (ps *proposals) sort() {
	slices.SortFunc(ps.unsent, func(a, b *proposal) int { return cmp.Compare(a.seq, b.seq) })
}

// expire queues proposals again that have been without an answer for too long, because the message to the leader may be
// lost. It repeats membership changes sooner, because a leader accepts only one at a time and silently drops the
// others.
func (ps *proposals) expire(now, election uint64) {
	before := len(ps.unsent)
	for _, p := range ps.pending {
		wait := 2 * election
		if p.typ != pb.EntryNormal {
			wait = max(1, election/5)
		}
		if !p.queue && now-p.sent >= wait {
			ps.enqueue(p)
		}
	}
	if len(ps.unsent) > before+1 {
		ps.sort()
	}
}

// fail answers all proposals with err.
func (ps *proposals) fail(err error) {
	for _, p := range ps.pending {
		ps.finish(p.id, result{err: err})
	}
	ps.unsent = nil
}

// batch removes the proposals for the next message from the queue and returns them.
func (ps *proposals) batch() []*proposal {
	var out []*proposal
	size := 0
	for len(ps.unsent) > 0 {
		p := ps.unsent[0]
		alone := p.typ != pb.EntryNormal
		if ps.pending[p.id] == p {
			if len(out) > 0 && (alone || len(out) == batchEntries || size+len(p.data) > batchBytes) {
				break
			}
			out = append(out, p)
			size += len(p.data)
		}
		p.queue = false
		ps.unsent = ps.unsent[1:]
		if alone && len(out) > 0 {
			break
		}
	}
	return out
}

// propose passes the queued proposals to raft if a leader is known. For each message that raft gets, it sends one to
// every member. A leader therefore collects proposals while its log is being written, and passes them to raft together.
func (c *core) propose() {
	if _, stamps := c.stamper(); c.writing() || stamps && !c.current() {
		return
	}
	if !c.proposeReserved() {
		return
	}
	c.proposeForwarded()
	for c.leaderID != 0 && len(c.proposals.unsent) > 0 {
		batch := c.proposals.batch()
		if len(batch) == 0 {
			return
		}
		var entries []*pb.Entry
		for _, p := range batch {
			entries = append(entries, &pb.Entry{Type: p.typ.Enum(), Data: p.data})
			p.sent = c.ticks
		}
		if err := c.stepProposals(entries); err != nil {
			// raft dropped them, because the leader has too many uncommitted entries or is transferring its leadership.
			// Put them back at the front.
			for _, p := range batch {
				p.queue = true
			}
			c.proposals.unsent = append(batch, c.proposals.unsent...)
			return
		}
	}
}

// writing reports whether this node is the leader and is still writing uncommitted entries to its log. Committed
// entries do not count, because the other members already have them and must not wait for the leader's slow disk.
func (c *core) writing() bool {
	if !c.isLeader {
		return false
	}
	durable, _ := c.storage.LastIndex() // it never fails
	return c.sentToLog > max(durable, c.raw.BasicStatus().HardState.GetCommit())
}

// proposeForwarded passes the entries from other members to raft. If raft drops any, those members send them again.
func (c *core) proposeForwarded() {
	for es := c.proposals.forwarded; len(es) > 0; {
		n, size := 0, 0
		for n < len(es) && n < batchEntries && (n == 0 || size+len(es[n].GetData()) <= batchBytes) {
			size += len(es[n].GetData())
			n++
		}
		_ = c.stepProposals(es[:n:n])
		es = es[n:]
	}
	c.proposals.forwarded, c.proposals.forwardedBytes = nil, 0
}

package raftnode

import (
	"context"
	"crypto/rand"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
)

// reservation keeps the next place in a leader's log for one proposal.
type reservation struct {
	id   [16]byte
	term uint64
}

// Reserve keeps the next place in the leader's log for the proposal with the returned id, and waits until the whole log
// is applied. So that proposal will apply to the state that the caller reads now. All other proposals wait until it is
// in the log, or ctx has ended: keep that short. A reservation has no effect unless this node leads in its term.
func (n *Node) Reserve(ctx context.Context) (id *[16]byte, err error) {
	r := &reservation{}
	rand.Read(r.id[:])
	applied := make(chan error, 1)
	err = n.with(func(c *core) error {
		r.term, c.reserved = c.term, r
		c.reads.applies[c.sentToLog] = append(c.reads.applies[c.sentToLog], applied)
		c.reads.appliedTo(c.applied)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("raftnode: reserve: %w", err)
	}
	context.AfterFunc(ctx, func() {
		_ = n.with(func(c *core) error { // a node that has stopped holds nothing back
			if c.reserved == r {
				c.reserved = nil
			}
			return nil
		})
	})
	select {
	case err := <-applied:
		if err != nil {
			return nil, fmt.Errorf("raftnode: reserve: %w", err)
		}
		return new(r.id), nil
	case <-ctx.Done():
		return nil, n.timeoutError(ctx, "reserve")
	}
}

// proposeReserved passes the proposal with a reservation to raft, if it has arrived. It reports whether others may
// follow.
func (c *core) proposeReserved() bool {
	if c.reserved == nil || !c.isLeader || c.reserved.term != c.term {
		return true
	}
	p := c.proposals.pending[c.reserved.id]
	if p == nil {
		return false
	}
	c.reserved = nil
	if c.stepProposals([]*pb.Entry{{Type: p.typ.Enum(), Data: p.data}}) == nil { // otherwise it waits like any other
		c.proposals.markSent(p, c.ticks)
	}
	return true
}

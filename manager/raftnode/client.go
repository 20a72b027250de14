package raftnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
)

// MaxProposal is the maximum size of a proposal in bytes. A proposal of this size fits into a gRPC message.
const MaxProposal = 3 << 20

// Propose replicates data and returns the result of this node's state machine. It works on every member and may be
// called concurrently. If there is no leader or the leader is lost, the proposal is repeated with the same id until ctx
// ends. If ctx ends first, the proposal may still be committed later. The error is then that of ctx, and also
// ErrNoQuorum if no leader is known.
func (n *Node) Propose(ctx context.Context, data []byte) (any, error) {
	return n.ProposeAs(ctx, nil, data)
}

// ProposeAs is Propose with the id of the entry, or nil for a random one. Proposals with the same id are repeats for
// the state machine, even if they come from different members.
func (n *Node) ProposeAs(ctx context.Context, id *[16]byte, data []byte) (any, error) {
	if len(data) > MaxProposal {
		return nil, fmt.Errorf("raftnode: propose: %w: %d bytes of at most %d", ErrTooLarge, len(data), MaxProposal)
	}
	if err := n.readable(data); err != nil {
		return nil, fmt.Errorf("raftnode: propose: %w: %w", ErrRefused, err)
	}
	p := newProposal(data)
	if id != nil {
		p.setID(*id)
	}
	if err := n.submit(p); err != nil {
		return nil, err
	}
	return n.await(ctx, p, "propose")
}

// submit passes a proposal to the core, unless the node cannot accept it.
func (n *Node) submit(p *proposal) error {
	return n.with(func(c *core) error {
		switch {
		case c.removed:
			return fmt.Errorf("raftnode: propose: %w", ErrRemoved)
		case c.leftBehind():
			return fmt.Errorf("raftnode: propose: %w", ErrDiskHangs)
		case c.full:
			return fmt.Errorf("raftnode: propose: %w", ErrDiskFull)
		case len(c.proposals.pending) > 0 && c.proposals.bytes+int64(len(p.data)) > c.cfg.MaxInflightBytes:
			return fmt.Errorf("raftnode: propose: %w", ErrOverloaded)
		}
		c.proposals.add(p)
		return nil
	})
}

// await waits for the result of a proposal.
func (n *Node) await(ctx context.Context, p *proposal, verb string) (any, error) {
	select {
	case r := <-p.done:
		if r.err != nil {
			return nil, fmt.Errorf("raftnode: %s: %w", verb, r.err)
		}
		return r.value, nil
	case <-ctx.Done():
	}
	_ = n.with(func(c *core) error { c.proposals.drop(p); return nil })
	return nil, n.timeoutError(ctx, verb)
}

// timeoutError returns the error for a request without an answer in time.
func (n *Node) timeoutError(ctx context.Context, verb string) error {
	n.mu.Lock()
	leaderID, hangs := n.core.leaderID, n.core.writes.hang
	n.mu.Unlock()
	if hangs {
		return fmt.Errorf("raftnode: %s: %w: %w", verb, ErrDiskHangs, lag.Err(ctx))
	}
	if leaderID == 0 {
		return fmt.Errorf("raftnode: %s: %w: %w", verb, ErrNoQuorum, lag.Err(ctx))
	}
	return fmt.Errorf("raftnode: %s: no answer from the group: %w", verb, lag.Err(ctx))
}

// Linearize waits until the state of this node is at least as new as that of the group was at the time of the call.
func (n *Node) Linearize(ctx context.Context) error {
	var done chan error
	if err := n.with(func(c *core) error { done = c.reads.add(); return nil }); err != nil {
		return fmt.Errorf("raftnode: linearize: %w", err)
	}
	select {
	case err := <-done:
		if err != nil {
			return fmt.Errorf("raftnode: linearize: %w", err)
		}
		return nil
	case <-ctx.Done():
		_ = n.with(func(c *core) error { c.reads.forget(done); return nil })
		return n.timeoutError(ctx, "linearize")
	}
}

// AddLearner adds a node as a member without a vote. The leader makes it a voter when it has caught up.
func (n *Node) AddLearner(ctx context.Context, p Peer) error {
	return n.change(ctx, pb.ConfChangeAddLearnerNode, p, "add a learner")
}

// Promote makes a learner a voter.
func (n *Node) Promote(ctx context.Context, id uint64) error {
	return n.change(ctx, pb.ConfChangeAddNode, Peer{ID: id}, "promote")
}

// Update changes a member's address.
func (n *Node) Update(ctx context.Context, p Peer) error {
	return n.change(ctx, pb.ConfChangeUpdateNode, p, "update a member")
}

// Remove removes a member, and succeeds if there is none with this id. A leader that removes itself transfers the
// leadership first.
func (n *Node) Remove(ctx context.Context, id uint64) error {
	if st := n.Status(); st.IsLeader && id == st.ID {
		if next, ok := Successor(id, st.Members); ok {
			if err := n.TransferLeadership(ctx, next.ID); err != nil {
				return err
			}
		}
	}
	err := n.change(ctx, pb.ConfChangeRemoveNode, Peer{ID: id}, "remove a member")
	// The others may refuse this node before it has applied its own removal. It then stops without a result.
	if errors.Is(err, ErrStopped) && id == n.cfg.ID && n.isRemoved() {
		return nil
	}
	return err
}

// change proposes a membership change and waits until this node has applied it.
func (n *Node) change(ctx context.Context, typ pb.ConfChangeType, p Peer, verb string) error {
	if p.ID == 0 {
		return fmt.Errorf("raftnode: %s: %w: no number was given", verb, ErrChange)
	}
	prop, err := newChange(typ, p)
	if err != nil {
		return fmt.Errorf("raftnode: %s: %w", verb, err)
	}
	if err := n.submit(prop); err != nil {
		return err
	}
	_, err = n.await(ctx, prop, verb)
	return err
}

// TransferLeadership makes a member the leader, and waits until it is.
func (n *Node) TransferLeadership(ctx context.Context, id uint64) error {
	again := time.NewTicker(n.cfg.TickInterval * time.Duration(n.cfg.ElectionTicks))
	defer again.Stop()
	for {
		var leaderID uint64
		var moved chan struct{}
		err := n.with(func(c *core) error {
			c.follow()
			leaderID, moved = c.leaderID, n.moved
			if m := c.members.byID[id]; !m.voter {
				return fmt.Errorf("%w: %x has no vote", ErrChange, id)
			}
			if leaderID != id && leaderID != 0 {
				c.raw.TransferLeader(id)
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("raftnode: transfer leadership: %w", err)
		}
		if leaderID == id {
			return nil
		}
		select {
		case <-ctx.Done():
			return n.timeoutError(ctx, "transfer leadership")
		case <-moved:
		case <-again.C:
		}
	}
}

package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/raftnode/snap"
	"github.com/swarmnet/swarmnet/manager/raftnode/wal"
)

// Node is a member of the group. Its methods are safe for concurrent use.
//
// Its work runs in goroutines that do not wait for each other. One steps raft and passes messages to the transport, one
// writes the log, one applies entries to the state machine, and one writes snapshots. Each runs a method that does one
// round of work: stepRaft, stepLog, stepApply and stepSnapshot. Tests call these in any order.
type Node struct {
	cfg  Config
	lock io.Closer

	mu             sync.Mutex // guards core, stopped, the fields on leadership, lastTick and sleepTicks
	core           *core
	stopped        error
	leadership     LeaderChange
	changes        chan LeaderChange
	moved          chan struct{} // closed when leadership changes
	leaderLost     time.Time     // the time at which the last leader was lost or the node was opened
	leaderKnown    bool          // a leader was known since then
	lastTick       time.Time     // the time of the last tick; zero if the node does not run
	sleepTicks     int           // number of ticks that tickLoop sleeps for
	sleepShortened chan struct{} // signals that sleepTicks has decreased

	// Only the goroutine that writes the log uses wal.
	wal     *wal.Log
	storage *storage
	snaps   *snap.Store

	applying  sync.Mutex // guards the state machine and the order of its input
	appends   *queue[appendJob]
	applies   *queue[applyJob]
	images    *queue[imageJob]
	work      chan struct{} // wakes stepRaft
	imaging   bool          // a snapshot is being written; guarded by applying
	receiving sync.Mutex    // only one snapshot is received at a time
}

// Run takes part in the group. It returns nil when ctx ends, and ErrRemoved if the node is removed from the group. Any
// other error means that the node cannot continue. Run must not be called again.
func (n *Node) Run(ctx context.Context) error {
	defer n.close()
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.cfg.Transport.Run(gctx, n) })
	g.Go(func() error { return n.tickLoop(gctx) })
	g.Go(func() error { return n.loop(gctx, WorkRaft, n.work) })
	g.Go(func() error { return n.loop(gctx, WorkLog, n.appends.wake) })
	g.Go(func() error { return n.loop(gctx, WorkApply, n.applies.wake) })
	g.Go(func() error { return n.loop(gctx, WorkSnapshot, n.images.wake) })
	// Waiting callers must get their error without waiting for the other goroutines to end.
	g.Go(func() error {
		<-gctx.Done()
		n.stop(ErrStopped)
		return nil
	})
	n.wake()
	err := g.Wait()
	if err == nil || ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, ErrStopped)) {
		return nil
	}
	if !errors.Is(err, ErrRemoved) { // that is the normal end of a demoted manager
		n.cfg.Logger.Error("raft node stopped", "err", err)
	}
	return err
}

// loop waits until it is woken, and then does rounds of one kind of work until none is left.
func (n *Node) loop(ctx context.Context, kind Work, woken <-chan struct{}) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-woken:
		}
		if n.cfg.AwaitTurn != nil {
			n.cfg.AwaitTurn(ctx, kind)
		}
		for more := true; more && ctx.Err() == nil; {
			var err error
			if more, err = n.Round(kind); err != nil {
				return err
			}
		}
	}
}

// with runs f with the core locked, and then wakes the raft goroutine, which handles the consequences.
func (n *Node) with(f func(*core) error) error {
	defer n.wake()
	return n.locked(f)
}

// locked is like with, but does not wake the raft goroutine. If raft panics, the node stops with that error and the
// process continues.
func (n *Node) locked(f func(*core) error) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stopped != nil {
		return n.stopped
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("raftnode: raft: %v", r)
			n.end(err)
			return
		}
		n.announce()
		n.wakeSooner()
	}()
	n.catchUp()
	return f(n.core)
}

// wake wakes the raft goroutine.
func (n *Node) wake() { wake.Up(n.work) }

// stepRaft does one round: it queues the data to write and to apply, and passes raft's messages to the transport.
func (n *Node) stepRaft() (bool, error) {
	var out output
	type parcel struct {
		to   Peer
		msgs []*pb.Message
	}
	var parcels []parcel
	err := n.locked(func(c *core) error {
		out = c.ready()
		for _, m := range out.msgs {
			if len(parcels) > 0 && parcels[len(parcels)-1].to.ID == m.GetTo() {
				p := &parcels[len(parcels)-1]
				p.msgs = append(p.msgs, m)
			} else if to, ok := c.recipient(m.GetTo()); ok {
				parcels = append(parcels, parcel{to, []*pb.Message{m}})
			}
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	for _, m := range out.appends {
		n.appends.push(appendJob{msg: m})
	}
	for _, m := range out.applies {
		n.applies.push(applyJob{msg: m})
	}
	for _, p := range parcels {
		n.send(p.to, p.msgs)
	}
	return !out.empty(), nil
}

func (n *Node) send(to Peer, msgs []*pb.Message) {
	rest := msgs[:0:0]
	for _, m := range msgs {
		if m.GetType() == pb.MsgSnap {
			n.sendSnapshot(to, m)
			continue
		}
		rest = append(rest, m)
	}
	if len(rest) > 0 {
		n.cfg.Transport.Send(to, rest)
	}
}

// Step processes a message from another member.
func (n *Node) Step(m *pb.Message) error {
	if m.GetType() == pb.MsgSnap {
		return fmt.Errorf("%w: a snapshot comes with its image", errMessage)
	}
	if m.GetType() == pb.MsgProp {
		m = n.dropUnreadable(m)
		if m == nil {
			return nil
		}
	}
	err := n.with(func(c *core) error { return c.step(m) })
	if errors.Is(err, errOlderCopy) {
		return errors.Join(ErrStopped, n.Quarantine(err.Error()))
	}
	return err
}

// Admit implements Receiver.
func (n *Node) Admit(caller Caller) error {
	return n.locked(func(c *core) error { return c.admit(caller) })
}

// Unreachable reports that messages to a member were lost.
func (n *Node) Unreachable(id uint64) {
	_ = n.with(func(c *core) error {
		c.lostAt(id)
		c.raw.ReportUnreachable(id)
		return nil
	})
}

// HearRemoval ends the node soon, as if it had applied its removal itself. A member that was down at that time gets no
// more entries, so it cannot learn of the removal from its log.
func (n *Node) HearRemoval() {
	_ = n.with(func(c *core) error { c.removed = true; return nil })
}

// stop ends the node with an error for all waiting callers. Only the first call has an effect.
func (n *Node) stop(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stopped == nil {
		n.end(err)
	}
}

// end does the work of stop. The caller holds mu.
func (n *Node) end(err error) {
	n.stopped = err
	n.core.proposals.fail(err)
	n.core.reads.fail(err)
	n.announce()
}

func (n *Node) close() {
	n.stop(ErrStopped)
	if err := n.wal.Close(); err != nil {
		n.cfg.Logger.Error("cannot close the raft log", "err", err)
	}
	n.lock.Close()
}

// Close closes a node that was opened but does not run.
func (n *Node) Close() { n.close() }

func (n *Node) snapDir() string { return path.Join(n.cfg.Dir, "snap") }

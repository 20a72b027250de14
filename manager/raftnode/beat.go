package raftnode

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// tickLoop advances the raft clock. It wakes only when a tick can have an effect, and then makes up for all ticks
// since. Ten wake-ups a second would be most of the load of an idle manager. Calls in between see a core with all ticks
// up to date (see locked).
func (n *Node) tickLoop(ctx context.Context) error {
	n.mu.Lock()
	n.lastTick, n.sleepTicks = time.Now(), 1
	n.mu.Unlock()
	timer := time.NewTimer(n.cfg.TickInterval)
	defer timer.Stop()
	for left := 3; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-n.sleepShortened:
			timer.Reset(time.Until(n.nextTick()))
			continue
		case <-timer.C:
		}
		n.checkStorage()
		if err := n.with(func(c *core) error { n.sleepTicks = c.idleTicks(); return nil }); err != nil {
			return err
		}
		timer.Reset(time.Until(n.nextTick()))
		// A removed node continues for a moment, so that it can acknowledge its removal.
		if n.isRemoved() {
			left--
			if left == 0 {
				return fmt.Errorf("raftnode: %w", ErrRemoved)
			}
		}
	}
}

// nextTick returns the time at which tickLoop must wake.
func (n *Node) nextTick() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lastTick.Add(time.Duration(n.sleepTicks) * n.cfg.TickInterval)
}

// wakeSooner wakes tickLoop if the core needs its next tick sooner than planned. The caller holds mu.
func (n *Node) wakeSooner() {
	idle := n.core.idleTicks()
	if idle >= n.sleepTicks {
		return
	}
	n.sleepTicks = idle
	wake.Up(n.sleepShortened)
}

// checkStorage does periodic checks: it requests a snapshot if raft needs a newer one, and checks a full disk for new
// room.
func (n *Node) checkStorage() {
	if n.storage.takeSnapshotRequest() {
		n.applies.push(applyJob{snapshot: true})
	}
	if n.fullDisk() {
		n.appends.push(appendJob{reserve: true})
	}
}

// skippedTicks returns the number of ticks that tickLoop has slept through so far. The caller holds mu.
func (n *Node) skippedTicks() uint64 {
	if n.lastTick.IsZero() {
		return 0
	}
	return uint64(min(int(time.Since(n.lastTick)/n.cfg.TickInterval), n.sleepTicks))
}

// catchUp runs the ticks that are due. If the process was suspended, it runs only as many as tickLoop had planned to
// sleep through. Otherwise the node might start an election although messages of the leader are waiting to be read. The
// caller holds mu.
func (n *Node) catchUp() {
	if n.lastTick.IsZero() { // Run was not called: tests call Tick themselves
		return
	}
	due := int(time.Since(n.lastTick) / n.cfg.TickInterval)
	most := n.sleepTicks
	if n.core.isLeader { // an overdue heartbeat must not wait for further wake-ups, which may be as late
		most = max(most, n.cfg.HeartbeatTicks)
	}
	if late := due - most; late > 0 {
		n.lastTick, due = n.lastTick.Add(time.Duration(late)*n.cfg.TickInterval), most
	}
	for range due {
		n.lastTick = n.lastTick.Add(n.cfg.TickInterval)
		n.core.graceTicks = uint64(lag.Grace() / n.cfg.TickInterval)
		n.core.tick()
	}
}

// tickRaft advances raft's clock. During graceTicks, a follower does not campaign and a leader does not step down.
// Safety does not depend on either, because every read and write asks a quorum.
func (c *core) tickRaft() {
	inGrace := func(heard uint64) bool {
		timeout := heard + uint64(c.cfg.ElectionTicks)
		return c.ticks >= timeout && c.ticks < timeout+c.graceTicks
	}
	if c.isLeader {
		// Its clock must go on for the heartbeats. A response without a context only marks a member as active.
		for id, heard := range c.heard {
			if inGrace(heard) {
				_ = c.raw.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: new(id), Term: new(c.term)})
			}
		}
	} else if c.leaderID != 0 && inGrace(c.leaderTick) {
		return
	}
	c.raw.Tick()
}

// idleTicks returns the number of ticks that tickLoop may skip, because none of them can have an effect. While a
// proposal or read is waiting, it skips none. A leader only has to wake for each heartbeat. A follower has to wake
// before its election timeout can end, even if it hears nothing from the leader.
func (c *core) idleTicks() int {
	switch {
	case c.removed || c.isLeaving() || c.proposals.wait() || c.reads.wait():
		return 1
	case c.isLeader:
		return c.cfg.HeartbeatTicks
	case c.leaderID == 0:
		return 1
	}
	return max(1, c.cfg.ElectionTicks-1-int(min(c.ticks-c.leaderTick, uint64(c.cfg.ElectionTicks))))
}

// recordLeaderTick records the time of a message from the leader, because such a message restarts the election timeout.
func (c *core) recordLeaderTick(m *pb.Message) {
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		if m.GetTerm() >= c.term {
			c.leaderTick = c.ticks
		}
	}
}

func (p *proposals) wait() bool { return len(p.pending)+len(p.unsent) > 0 }

func (r *reads) wait() bool { return len(r.waiting)+len(r.asked)+len(r.applies) > 0 }

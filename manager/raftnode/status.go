package raftnode

import (
	"errors"
	"time"

	"go.etcd.io/raft/v3"
)

// Status returns this node's view of the group.
func (n *Node) Status() Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	c := n.core
	st := c.raw.Status()
	out := Status{
		ID: c.cfg.ID, Leader: c.leaderID, IsLeader: c.isLeader, Term: st.HardState.GetTerm(),
		LeaderLost: n.leaderLost, LeaderKnown: n.leaderKnown,
		Commit: st.HardState.GetCommit(), Applied: c.applied, Removed: c.removed, DiskFull: c.full,
		LeftBehind: c.leftBehind(), ReadsAnswered: c.reads.answers,
	}
	if errors.Is(n.stopped, ErrQuarantined) {
		out.Quarantined = n.stopped.Error()
	}
	if p, ok := c.peer(c.leaderID); ok {
		out.LeaderAddr = p.Addr
	}
	if c.leaderID == c.cfg.ID {
		out.LeaderAddr = c.cfg.Addr
	}
	out.Members = c.memberStatus(st, c.ticks+n.skippedTicks())
	return out
}

func (c *core) memberStatus(st raft.Status, now uint64) (members []Member) {
	for _, m := range c.members.sorted() {
		members = append(members, Member{Peer: m.Peer, Voter: m.voter, Active: c.activeAt(m.ID, now), Match: st.Progress[m.ID].Match})
	}
	return members
}

// Successor returns the active voter with the longest log, for a leader that hands over. raft takes no proposals until
// that voter has all entries, which one with a full disk never will.
func Successor(leader uint64, members []Member) (best Member, ok bool) {
	for _, m := range members {
		canLead := m.ID != leader && m.Voter && m.Active
		if canLead && (!ok || m.Match > best.Match) {
			best, ok = m, true
		}
	}
	return best, ok
}

func (n *Node) isRemoved() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.core.removed
}

// Leadership returns a channel with changes of the leader. It is for one reader. A slow reader gets only the newest
// change.
func (n *Node) Leadership() <-chan LeaderChange { return n.changes }

// announce publishes the current leadership if it has changed. The caller holds mu.
func (n *Node) announce() {
	c := n.core
	c.follow()
	now := LeaderChange{Term: c.term, IsLeader: c.current(), Leader: c.leaderID}
	if n.stopped != nil {
		now.IsLeader, now.Leader = false, 0
	}
	if now == n.leadership {
		return
	}
	if now.Leader != 0 {
		n.leaderKnown = true
	} else if n.leadership.Leader != 0 {
		n.leaderLost = time.Now()
	}
	n.leadership = now
	close(n.moved)
	n.moved = make(chan struct{})
	select {
	case <-n.changes:
	default:
	}
	n.changes <- now
}

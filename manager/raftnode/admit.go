package raftnode

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// admit checks whether a node may send messages as a member. A node's id is derived from its key, so the members table
// also identifies the keys.
//
// A member that has fallen behind does not know the newest members yet, and one of them may be the leader. It therefore
// accepts messages from unknown members, unless their certificate has expired; acceptsFrom limits the types. The leader
// knows all members.
func (c *core) admit(caller Caller) error {
	member, ok := c.member(caller.ID)
	switch {
	case c.members.removed[caller.ID] && c.unstoredChange(c.applied):
		return fmt.Errorf("%w: member %d is being removed", ErrNotMember, caller.ID) // see leave.go
	case c.members.removed[caller.ID]:
		return fmt.Errorf("member %d: %w", caller.ID, ErrMemberRemoved)
	case ok && member.NodeID != caller.NodeID:
		return fmt.Errorf("%w: member %d is another node than %s", ErrNotMember, caller.ID, caller.NodeID)
	case !ok && caller.Expired:
		return fmt.Errorf("%w: the certificate of node %s has run out, and member %d is not known here", ErrNotMember, caller.NodeID, caller.ID)
	case !ok && c.current():
		return fmt.Errorf("%w: member %d does not exist", ErrNotMember, caller.ID)
	}
	return nil
}

// readable returns an error if this node could not apply a proposal.
func (n *Node) readable(data []byte) error {
	if c, ok := n.cfg.StateMachine.(Checker); ok {
		return c.Check(data)
	}
	return nil
}

// dropUnreadable removes the proposals from another member's message that this node could not read after their commit.
// In the log, they would stop every manager of this version. It returns nil if no proposal is left. The other member
// gets no answer to the removed ones.
func (n *Node) dropUnreadable(m *pb.Message) *pb.Message {
	var good []*pb.Entry
	for _, e := range m.GetEntries() {
		if err := n.readableEntry(e); err != nil {
			n.cfg.Logger.Error("refused a proposal that this version cannot read: run the same version on all managers", "member", m.GetFrom(), "err", err)
			continue
		}
		good = append(good, e)
	}
	switch len(good) {
	case len(m.GetEntries()):
		return m
	case 0:
		return nil
	}
	return &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term, Entries: good}
}

func (n *Node) readableEntry(e *pb.Entry) error {
	if e.GetType() != pb.EntryNormal || isCheck(e) || isReport(e) {
		return nil // the core checks changes of members
	}
	one, ok := decodeEntry(e)
	if !ok {
		return errors.New("unknown form")
	}
	return n.readable(one.Data)
}

// member returns a member from the table, or from the list that the leader sent when this node joined.
func (c *core) member(id uint64) (Peer, bool) {
	if m, ok := c.members.byID[id]; ok {
		return m.Peer, true
	}
	i := slices.IndexFunc(c.cfg.Peers, func(p Peer) bool { return p.ID == id })
	if i < 0 {
		return Peer{}, false
	}
	return c.cfg.Peers[i], true
}

// acceptsFrom reports whether a message may come from a member. From an unknown sender it accepts only the messages
// that leaders and candidates send.
func (c *core) acceptsFrom(m *pb.Message) bool {
	if _, ok := c.member(m.GetFrom()); ok {
		return true
	}
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap, pb.MsgVote, pb.MsgPreVote, pb.MsgTimeoutNow:
		return !c.members.removed[m.GetFrom()]
	}
	return false
}

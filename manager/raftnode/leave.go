package raftnode

import pb "go.etcd.io/raft/v3/raftpb"

// A member that leaves deletes its log. If a single voter remains, and has not stored the commit index of that removal,
// it waits for the other's vote for ever. So the member stays until that voter refuses it, which the voter does only
// after it has stored the index: see admit.

// releases reports whether a member is removed, and the others can elect a leader without knowing that.
func (m members) releases(id uint64) bool { return m.removed[id] && m.voters() > 1 }

// isLeaving reports whether this node has applied its removal, and waits for the refusal of the last voter.
func (c *core) isLeaving() bool { return c.members.removed[c.cfg.ID] && !c.removed }

// callVoters makes a node without a vote contact the voters, because only their refusal lets it leave. A learner that
// hears no leader does so once in each election timeout, as a voter does by campaigning.
func (c *core) callVoters() {
	timeout := uint64(c.cfg.ElectionTicks)
	hasTimedOut := c.ticks%timeout == 0 && c.ticks-c.leaderTick >= timeout
	if c.members.byID[c.cfg.ID].voter || c.removed || !hasTimedOut && !c.isLeaving() {
		return
	}
	for _, m := range c.members.sorted() {
		if m.voter {
			c.calls = append(c.calls, c.callTo(m.ID))
		}
	}
}

// callTo returns a message that adds nothing to a voter's log. That of a leaving node has the commit index: it may have
// committed its removal itself, and can then neither lead again nor vote for a shorter log.
func (c *core) callTo(voter uint64) *pb.Message {
	call := &pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: new(c.cfg.ID), To: &voter, Term: new(c.term)}
	if c.isLeaving() {
		call.Type, call.Index, call.LogTerm, call.Commit = pb.MsgApp.Enum(), new(c.applied), new(c.appliedAt), new(c.applied)
	}
	return call
}

// withheld are messages that wait until their commit index is stored. In a rolling upgrade, their receiver may leave
// without waiting for a refusal.
type withheld struct {
	stored uint64 // the commit index in the log on disk
	msgs   []*pb.Message
}

// unstoredChange reports whether a commit index covers a membership change that a restart would find uncommitted.
func (c *core) unstoredChange(commit uint64) bool {
	return c.storage.changesMembers(c.withheld.stored, commit)
}

// withhold reports whether a message must not be sent now. It keeps all but heartbeats, which raft repeats.
func (c *core) withhold(m *pb.Message) bool {
	if c.members.voters() > 2 || !c.unstoredChange(m.GetCommit()) {
		return false
	}
	if m.GetType() != pb.MsgHeartbeat {
		c.withheld.msgs = append(c.withheld.msgs, m)
	}
	return true
}

// commitStored records that the log has a commit index, and returns the messages that have waited for it.
func (c *core) commitStored(commit uint64) (free []*pb.Message) {
	w := &c.withheld
	w.stored = max(w.stored, commit)
	for len(w.msgs) > 0 && !c.unstoredChange(w.msgs[0].GetCommit()) {
		free = append(free, w.msgs[0])
		w.msgs = w.msgs[1:]
	}
	return free
}

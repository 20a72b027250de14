package raftnode

import pb "go.etcd.io/raft/v3/raftpb"

// A member that hears of its removal deletes its log. If the leader of two voters crashed before it had stored the
// commit index of that removal, it would wait for the other's vote for ever. So it stores the index before it tells.

// withheld are messages that wait until their commit index is stored.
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

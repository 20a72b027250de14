package gossip

import (
	"maps"

	"github.com/swarmnet/swarmnet/model"
)

// A complaint is a row with which a node tells why it has no session. No manager can ask such a node.
var complaintKey = RowKey{Kind: complaintKind, Name: "session"}

// SetComplaint sets this node's complaint. An empty value removes it. Flush publishes it.
func (t *Table) SetComplaint(value []byte) error {
	if len(value) == 0 {
		t.Delete(complaintKey)
		return nil
	}
	return t.Put(complaintKey, value)
}

// Complaints returns the complaints by node.
func (t *Table) Complaints() map[model.NodeID][]byte { return maps.Clone(t.complaints) }

func (t *Table) noteComplaint(owner model.NodeID, ch Change) {
	if t.complaints == nil {
		t.complaints = map[model.NodeID][]byte{}
	}
	t.complaints[owner] = ch.Value
	if ch.Deleted {
		delete(t.complaints, owner)
	}
}

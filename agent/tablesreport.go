package agent

import (
	"errors"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
)

// GossipTables returns the node's use of the gossip tables.
func (a *Agent) GossipTables() doctor.GossipTables {
	r, _ := a.currentAssignments()
	last := a.tables.lastResult()
	// Assignments, Followed and Newest are revisions, and Session is the address of the session's manager.
	t := doctor.GossipTables{
		Assignments: r.Set.Revision, Session: r.Manager, Followed: r.Set.TablesRevision,
		Newest: last.Newest.Revision, TooLarge: errors.Is(last.Err, tables.ErrTooLarge),
	}
	if publisher, known := r.Set.Nodes[last.Newest.Manager]; known {
		t.Publisher = publisher.Name()
	}
	if last.Err != nil {
		t.Err = last.Err.Error()
	}
	return t
}

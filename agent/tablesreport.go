package agent

import (
	"errors"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/network/tables"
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
	if t.TooLarge {
		t.OlderNode = firstNodeWithSmallQuota(r.Set)
	}
	return t
}

// firstNodeWithSmallQuota returns the first name of the nodes that limit the tables, or an empty string.
func firstNodeWithSmallQuota(set swarmnet.AssignmentSet) (name string) {
	for _, n := range set.Nodes {
		if tables.HasSmallQuota(n) && (name == "" || n.Name() < name) {
			name = n.Name()
		}
	}
	return name
}

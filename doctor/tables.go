package doctor

import "fmt"

// GossipTables is a node's use of the tables that the leader spreads by gossip. The zero value has nothing to report.
type GossipTables struct {
	// Assignments is the revision of the node's last assignments. Session is the address of its manager, or empty.
	Assignments uint64
	Session     string
	// Followed is the revision of the tables that the node follows, or 0.
	Followed uint64
	// Newest is the revision of the newest tables that it has heard of, and Publisher the name of their manager.
	Newest    uint64
	Publisher string
	// Err is the reason why it cannot use those. TooLarge is set if their manager has withdrawn them for their size.
	Err      string
	TooLarge bool
}

// gossipTables reports only notes. A node without a session fails the check of the managers, and the tables do not matter
// to one that has a session.
func gossipTables(f Facts) (out []Finding) {
	t := f.GossipTables
	if t.Followed != 0 {
		out = append(out, t.following())
	}
	if t.Err != "" {
		out = append(out, t.unusable())
	}
	return out
}

func (t GossipTables) following() Finding {
	why, cure := "it has no session with a manager", "restore its connection to the managers"
	if t.Session != "" {
		why = "its manager at " + t.Session + " lags behind"
		cure = "check that this manager reaches the other managers: run `swarmnet doctor` there"
	}
	found := fmt.Sprintf("this node follows the gossip tables, because %s: it has the names, ports and policies "+
		"of revision %d, but the tasks of revision %d", why, t.Followed, t.Assignments)
	return Finding{"tables", Note, found, cure}
}

func (t GossipTables) unusable() Finding {
	effect := "a node that loses its managers will not learn of changes"
	if t.Session == "" {
		effect = "this node learns of no changes until it has a session"
	}
	if t.TooLarge {
		cure := "keep every node connected to a manager, or remove services until the cluster has fewer than about 70,000 endpoints"
		return Finding{"tables", Note, t.Publisher + " has withdrawn the gossip tables, because they are too large: " + effect, cure}
	}
	return Finding{"tables", Note, "cannot use the tables of " + t.Publisher + " (" + t.Err + "): " + effect,
		"upgrade swarmnet on this node to the managers' version"}
}

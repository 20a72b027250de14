package agent

import (
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/doctor/endpointlist"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
)

// KnownEndpoints returns the node's knowledge of the cluster's endpoints. It decodes the gossip tables anew, because a
// healthy node keeps no decoded copy. If that fails, it returns tablesErr, and the result is valid without the tables.
func (a *Agent) KnownEndpoints() (known endpointlist.Input, tablesErr error) {
	fromManagers, _ := a.managerAssignments()
	// While the session is lost or lags behind, the node advances the managers' set with the gossip tables. SetFor
	// returns the advanced set if there is one, and otherwise the managers' set.
	setInUse := a.tables.lastResult().SetFor(sessionState(fromManagers))
	known.View = a.paths.View(setInUse) // the gossip's view, with the results of the node's own probes

	// Say where the knowledge comes from: the disk, the session or gossip. known.Own is that source for the node's own
	// endpoints, and known.Remote for all others.
	known.Own = endpointlist.Disk
	if fromManagers.Live {
		known.Own = endpointlist.Session
	}
	known.Remote = known.Own
	if setInUse.TablesRevision > fromManagers.Set.TablesRevision { // gossip has advanced it since the daemon's start
		known.Remote = endpointlist.Gossip
	}

	// Only the node itself knows the ports and the current state of its standalone containers.
	localState, _ := a.readLocalState()
	known.Set = local.Merge(setInUse, localState)
	known.Set.Networks = setInUse.Networks // leaves out the node's own networks, which Merge has added

	known.Tables, tablesErr = a.decodeTables(setInUse)
	known.Tables.Self = setInUse.Self // the tables are the same for all nodes, so they do not name this one
	return known, tablesErr
}

// decodeTables returns the newest gossip tables, or the zero value if there are none. Only the tables of the managers
// in set count.
func (a *Agent) decodeTables(set model.AssignmentSet) (model.AssignmentSet, error) {
	var reader tables.Reader
	newest := reader.Newest(a.parts.gossip, set)
	if newest.Manager == "" { // no manager has published any
		return model.AssignmentSet{}, nil
	}
	return reader.Read(a.parts.gossip, newest.Manager)
}

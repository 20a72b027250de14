package agent

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// gossipTables is the node's part in the gossip tables, in which the leader publishes the cluster's endpoints,
// services, networks and nodes. The node follows them while its session is lost or lags behind. If its own manager
// leads, it also publishes them.
//
// To follow them, the node applies them on top of the assignment set from its session. The result keeps that set's
// Revision, and gets the tables' revision as its TablesRevision. A set from a manager has none.
type gossipTables struct {
	follower tables.Follower // only planLoop uses it
	result   atomic.Pointer[tables.Result]
	applied  atomic.Uint64 // counts the steps that have applied newer tables, for a metric

	mu        sync.Mutex // held until the publisher's changes are in the gossip, to keep their order
	publisher tables.Publisher
}

// lastResult returns the outcome of the follower's last step.
func (t *gossipTables) lastResult() tables.Result {
	if r := t.result.Load(); r != nil {
		return *r
	}
	return tables.Result{}
}

func sessionState(r session.Reading) tables.Session {
	return tables.Session{
		Set: r.Set, Live: r.Live, Connected: r.Manager != "", Confirmed: r.Confirmed, Timeout: r.ConfirmTimeout,
	}
}

// followTables returns the set to plan from, and the time at which it must be called again, or zero. If another manager
// has published newer tables, it also withdraws those of this node.
func (a *Agent) followTables(r session.Reading) (set model.AssignmentSet, due time.Time) {
	if !a.inCluster() {
		return r.Set, time.Time{}
	}
	previous := a.tables.lastResult()
	current := a.tables.follower.Step(time.Now(), sessionState(r), a.parts.gossip)
	// The session's set includes tables only after a restart, while it is still the one from disk.
	if hasAddedTables := current.Set.TablesRevision > r.Set.TablesRevision; hasAddedTables {
		a.storeFollowedSet(previous.Set, current.Set)
	}
	// With a session, the node follows the tables only after that session has missed its timeout.
	if sessionLags := r.ConfirmTimeout > 0 && current.Set.TablesRevision != 0; sessionLags {
		a.session.LagsBehind(current.Set.TablesRevision)
	}
	a.tables.result.Store(&current)
	a.logTables(previous, current)
	a.withdrawTablesOlderThan(current.Newest.Header)
	return current.Set, current.Due
}

// storeFollowedSet stores a set to which tables were applied, so that a restart keeps them. It does nothing if the set
// is that of the previous step.
func (a *Agent) storeFollowedSet(previous, current model.AssignmentSet) {
	if current.TablesRevision != previous.TablesRevision || current.Revision != previous.Revision {
		a.session.StoreAdvanced(current)
	}
	// The metric counts only newer tables, and not the same ones on top of newer assignments.
	if current.TablesRevision > previous.TablesRevision {
		a.tables.applied.Add(1)
	}
}

// withdrawTablesOlderThan takes the tables that this node has published out of the gossip, if newest are newer.
func (a *Agent) withdrawTablesOlderThan(newest tables.Header) {
	a.tables.mu.Lock()
	defer a.tables.mu.Unlock()
	a.parts.gossip.ChangeRows(a.tables.publisher.Yield(newest))
}

func (a *Agent) logTables(previous, current tables.Result) {
	followed, follows := previous.Set.TablesRevision != 0, current.Set.TablesRevision != 0
	switch {
	case follows && !followed:
		a.cfg.Logger.Info("following the gossip tables",
			"revision", current.Set.TablesRevision, "assignments", current.Set.Revision)
	case followed && !follows:
		a.cfg.Logger.Info("the session has caught up with the gossip tables", "revision", previous.Set.TablesRevision)
	}
	if current.Err != nil && previous.Err == nil {
		a.cfg.Logger.Info("cannot use the gossip tables", "err", current.Err)
	}
}

// PublishTables publishes a change of the cluster's tables, for the manager on this node. After an error, the next
// delta must have the whole tables.
func (a *Agent) PublishTables(d wire.Delta) error {
	a.tables.mu.Lock()
	defer a.tables.mu.Unlock()
	changes, err := a.tables.publisher.Update(d)
	a.parts.gossip.ChangeRows(changes)
	return err
}

// ownEndpoints implements runner.Gossip: it publishes the states of this node's endpoints. It keeps the row of an ended
// task for a while. Without a row, a node whose assignments lag behind would take the task for running.
type ownEndpoints struct {
	mu   sync.Mutex
	rows tables.OwnEndpoints
}

func (o *ownEndpoints) SetEndpoint(n model.NetworkID, ep model.EndpointID, state gossip.EndpointState) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rows.Set(n, ep, state)
}

func (o *ownEndpoints) DeleteEndpoint(n model.NetworkID, ep model.EndpointID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rows.End(time.Now(), n, ep)
}

func (o *ownEndpoints) expire() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rows.Expire(time.Now())
}

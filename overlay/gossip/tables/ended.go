package tables

import (
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Without a row, a node believes the managers' state of an endpoint. If it lags behind the owner, it would put a crashed
// task back into its names and load balancers. So the owner keeps the row until all nodes have seen it, and they remember
// it until their own sets have the task's end.

// KeepEndedFor is how long the row of an ended task stays.
const KeepEndedFor = 10 * time.Second

// StateRows publishes the states of a node's own endpoints.
type StateRows interface {
	SetEndpoint(model.NetworkID, model.EndpointID, gossip.EndpointState)
	DeleteEndpoint(model.NetworkID, model.EndpointID)
}

// OwnEndpoints publishes the states of a node's own endpoints, and delays the deletion of their rows.
type OwnEndpoints struct {
	Rows  StateRows
	ended []endedEndpoint // the oldest first
}

type endedEndpoint struct {
	network model.NetworkID
	id      model.EndpointID
	at      time.Time
}

// Set publishes the state of an endpoint. A container may use its endpoint again after its end.
func (o *OwnEndpoints) Set(network model.NetworkID, id model.EndpointID, state gossip.EndpointState) {
	o.ended = slices.DeleteFunc(o.ended, func(e endedEndpoint) bool { return e.id == id })
	o.Rows.SetEndpoint(network, id, state)
}

// End publishes that an endpoint accepts no connections, until Expire deletes its row.
func (o *OwnEndpoints) End(now time.Time, network model.NetworkID, id model.EndpointID) {
	o.Set(network, id, gossip.EndpointDraining)
	o.ended = append(o.ended, endedEndpoint{network, id, now})
}

// Expire deletes the rows of the endpoints that have ended long enough ago.
func (o *OwnEndpoints) Expire(now time.Time) {
	for len(o.ended) > 0 && now.Sub(o.ended[0].at) >= KeepEndedFor {
		o.Rows.DeleteEndpoint(o.ended[0].network, o.ended[0].id)
		o.ended = o.ended[1:]
	}
}

// EndedPeers remembers the endpoints whose rows were deleted while they drained. The zero value is ready to use.
type EndedPeers struct {
	last   gossip.View
	owners map[model.EndpointID]model.NodeID
}

// Mark returns a set in which these endpoints still drain. Usually there are none, and it returns the same maps.
func (e *EndedPeers) Mark(set model.AssignmentSet, view gossip.View) model.AssignmentSet {
	gossip.Differ(e.last, view, func(id model.EndpointID) {
		owner := set.Endpoints[id].Node
		was, _ := e.last.Row(id, owner)
		if was.State == gossip.EndpointDraining && owner != set.Self { // a node is never behind its own rows
			if e.owners == nil {
				e.owners = map[model.EndpointID]model.NodeID{}
			}
			e.owners[id] = owner
		}
	})
	e.last = view
	maps.DeleteFunc(e.owners, func(id model.EndpointID, owner model.NodeID) bool {
		ep := set.Endpoints[id]
		_, hasRow := view.Row(id, owner)
		return hasRow || !isWanted(ep) || ep.Node != owner
	})
	if len(e.owners) == 0 {
		return set
	}
	set.Endpoints = maps.Clone(set.Endpoints)
	for id := range e.owners {
		ep := set.Endpoints[id]
		ep.Desired = model.DesireDraining
		set.Endpoints[id] = ep
	}
	return set
}

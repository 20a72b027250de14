package tables

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// addGivenUpEndpoints keeps the endpoints of other nodes without a session, because they may still serve this one.
func addGivenUpEndpoints(next, last, tables model.AssignmentSet, taken addressSet) {
	clients := ownClients(next, tables)
	for id, ep := range last.Endpoints {
		if _, known := next.Networks[ep.Network]; !known || ep.Node == last.Self || !isGivenUp(ep, tables) {
			continue
		}
		// The managers hide a protected task if its filter may admit too much of any node. Only this one counts here.
		_, listed := tables.Endpoints[id]
		mayBeHidden := !listed && tables.Services[ep.Service].Spec.HasPolicy()
		if mayBeHidden && mayAdmitTooMuch(ep, clients[ep.Network], last, tables) {
			continue
		}
		_, hasItsAddresses := next.Endpoints[id]
		if hasItsAddresses || taken.take(ep.Network, ep.Addrs...) {
			ep.GivenUp = true
			next.Endpoints[id] = ep
		}
	}
}

// isGivenUp reports whether the tables have dropped an endpoint of the last set only because its node has no session.
func isGivenUp(ep model.PeerEndpoint, tables model.AssignmentSet) bool {
	_, isMember := tables.Nodes[ep.Node]
	now := tables.Endpoints[ep.ID]
	hasEnded := now.State.Terminal() && now.State != model.TaskOrphaned
	if !isMember || hasSession(tables, ep.Node) || !isWanted(ep) || isWanted(now) || hasEnded {
		return false
	}
	_, hasService := tables.Services[ep.Service]
	isStandalone := ep.Service == ""
	return isStandalone || hasService
}

func hasSession(set model.AssignmentSet, node model.NodeID) bool {
	return set.Nodes[node].Status.State == model.NodeReady
}

// client is an endpoint of this node, as policies see it.
type client struct {
	service model.Source
	// chosenAt is the revision of the endpoint if a user has chosen its address, and otherwise 0. Only such an address
	// is reused before a node that may still allow it is down.
	chosenAt uint64
	// heirs are the services of the endpoints to which the managers have given its addresses.
	heirs []model.Source
}

// ownClients returns the endpoints of this node by network.
func ownClients(set, tables model.AssignmentSet) map[model.NetworkID][]*client {
	clients := map[model.NetworkID][]*client{}
	released := map[networkAddr]*client{}
	for id, ep := range set.Endpoints {
		if ep.Node != set.Self {
			continue
		}
		c := &client{service: policy.ServiceOf(set, ep)}
		if hasChosenAddress(set.Tasks[ep.Task], ep.Network) {
			c.chosenAt = ep.Meta.Updated
		}
		clients[ep.Network] = append(clients[ep.Network], c)
		if _, listed := tables.Endpoints[id]; !listed {
			for _, p := range ep.Addrs {
				released[networkAddr{ep.Network, p.Addr()}] = c
			}
		}
	}
	for _, ep := range tables.Endpoints {
		for _, p := range ep.Addrs {
			if c := released[networkAddr{ep.Network, p.Addr()}]; c != nil {
				c.heirs = append(c.heirs, policy.ServiceOf(tables, ep))
			}
		}
	}
	return clients
}

func hasChosenAddress(t model.Task, network model.NetworkID) bool {
	return slices.ContainsFunc(t.Attachments(), func(a model.NetworkAttachment) bool {
		return a.Network == network && len(a.Addrs)+len(a.ChosenAddrs) > 0
	})
}

// mayAdmitTooMuch reports whether the filter of a protected task may accept a client of this node that its policy
// forbids. The task's node has no session. It may follow the tables, or may have kept the filter of its last session.
func mayAdmitTooMuch(ep model.PeerEndpoint, clients []*client, last, tables model.AssignmentSet) bool {
	// If that node still had a session when this one had its last, its filter knows all clients here.
	knowsThisNode := hasSession(last, ep.Node)
	applied := tables.Nodes[ep.Node].Applied
	if applied == 0 && knowsThisNode { // a leader of an older release does not publish it
		applied = last.Revision
	}
	v := tables.Services[ep.Service]
	if specRevision(v) > applied {
		return true
	}
	// A filter lists the addresses of nodes that its ranges contain by accident: see policy.Filter.Except.
	if !knowsThisNode && last.Nodes[last.Self].Meta.Created > applied {
		return true
	}
	allowed := policy.Of(v.Spec)
	return slices.ContainsFunc(clients, func(c *client) bool {
		mayHaveAllowedAddress := !knowsThisNode && c.chosenAt > applied
		sharesAllowedAddress := slices.ContainsFunc(c.heirs, allowed.Names)
		return !allowed.Names(c.service) && (mayHaveAllowedAddress || sharesAllowedAddress)
	})
}

// specRevision returns the revision in which a user last changed a service.
func specRevision(v model.Service) uint64 {
	if v.SpecUpdated == 0 { // it was last changed at feature level 1
		return v.Meta.Updated
	}
	return v.SpecUpdated
}

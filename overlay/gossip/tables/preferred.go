package tables

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// Nodes with a session have no route to an endpoint that the tables lack. So a successor on such a node cannot reply to a
// given-up client, and cannot call a hidden task. A follower then keeps using the tasks that it had with its session.

// serviceOnNetwork stands for the endpoints among which a balancer chooses.
type serviceOnNetwork struct {
	service model.ServiceID
	network model.NetworkID
}

// preferKnownEndpoints marks the endpoints that the node had with its session, if newer ones may fail its requests.
func preferKnownEndpoints(next, tables model.AssignmentSet) {
	isKnown := func(ep model.PeerEndpoint) bool { return ep.Meta.Created <= next.Revision }
	hasGivenUpClient := map[model.NetworkID]bool{}
	hasTaskWithoutSession := map[serviceOnNetwork]bool{}
	atRisk := servicesWithUnreplacedTasks(next, tables)
	for id, ep := range next.Endpoints {
		_, listed := tables.Endpoints[id]
		switch {
		case listed || !ep.GivenUp:
		case ep.Node == next.Self:
			hasGivenUpClient[ep.Network] = true
		case !isKnown(ep): // a successor that has lost its session in turn, and gets no replies either
			atRisk = append(atRisk, serviceOnNetwork{ep.Service, ep.Network})
		}
		if isKnown(ep) && isWanted(ep) && ep.Node != "" && !hasSession(tables, ep.Node) {
			hasTaskWithoutSession[serviceOnNetwork{ep.Service, ep.Network}] = true
		}
	}
	mayNeedOldTask := callersOf(atRisk, tables)
	for id, ep := range next.Endpoints {
		v, exists := tables.Services[ep.Service]
		// After a change by a user, the new tasks are the right ones.
		isUnchanged := exists && specRevision(v) <= next.Revision
		eligible := isUnchanged && isKnown(ep) && hasTaskWithoutSession[serviceOnNetwork{ep.Service, ep.Network}]
		// The clients of a published port get replies from every node, so they need not follow a given-up client.
		byPorts := eligible && mayNeedOldTask[ep.Service]
		preferred := byPorts || eligible && hasGivenUpClient[ep.Network]
		if ep.Preferred != preferred || ep.PreferredByPorts != byPorts {
			ep.Preferred, ep.PreferredByPorts = preferred, byPorts
			next.Endpoints[id] = ep
		}
	}
}

// servicesWithUnreplacedTasks returns the unchanged services with a task that nodes with a session do not use, although
// it has no successor yet. The managers hide a task on each of its networks separately.
func servicesWithUnreplacedTasks(next, tables model.AssignmentSet) (services []serviceOnNetwork) {
	placedSlots := map[serviceOnNetwork]map[uint32]bool{}
	watch := func(v model.Service) {
		takesRequests := v.Spec.Mode.OwnsTasks() && !v.Spec.Mode.IsJob() && !v.Removing
		if takesRequests && specRevision(v) <= next.Revision {
			for _, a := range v.Spec.Networks {
				placedSlots[serviceOnNetwork{v.ID, a.Network}] = map[uint32]bool{}
			}
		}
	}
	// The task may be on a network that this node lacks. It is then hidden, or the tables have told it to stop.
	for _, v := range tables.Services {
		if v.Spec.HasPolicy() {
			watch(v)
		}
	}
	for _, ep := range tables.Endpoints {
		if ep.Node != "" && ep.Desired > model.DesireRunning && !hasSession(tables, ep.Node) {
			watch(tables.Services[ep.Service])
		}
	}
	for _, ep := range next.Endpoints {
		if ep.GivenUp {
			watch(tables.Services[ep.Service])
		}
	}
	for _, ep := range tables.Endpoints {
		if slots := placedSlots[serviceOnNetwork{ep.Service, ep.Network}]; slots != nil && ep.Node != "" && isWanted(ep) {
			slots[ep.Slot] = true
		}
	}
	for on, slots := range placedSlots {
		v := tables.Services[on.service]
		wanted := int(v.Spec.Replicas)
		if v.Spec.Mode.PerNode() { // its tasks have no slots, and any of them will do
			wanted = 1
		}
		if len(slots) < wanted {
			services = append(services, on)
		}
	}
	return services
}

// callersOf returns the given services, and all that networks and policies let call them, directly or through others.
func callersOf(servers []serviceOnNetwork, tables model.AssignmentSet) map[model.ServiceID]bool {
	if len(servers) == 0 {
		return nil
	}
	candidates := map[model.NetworkID][]model.ServiceID{}
	for id, v := range tables.Services {
		for _, a := range v.Spec.Networks {
			candidates[a.Network] = append(candidates[a.Network], id)
		}
	}
	found := map[model.ServiceID]bool{}
	for len(servers) > 0 {
		on := servers[0]
		servers = servers[1:]
		spec := tables.Services[on.service].Spec
		allowed := policy.Of(spec) // it names the service itself
		admitsAny := !spec.HasPolicy() || hasRangeOn(spec, tables.Networks[on.network])
		var refused []model.ServiceID
		for _, id := range candidates[on.network] {
			caller := tables.Services[id].Spec
			switch {
			case found[id]:
			case admitsAny || allowed.Names(model.ServiceSource(caller.PolicyName())):
				found[id] = true
				for _, a := range caller.Networks {
					servers = append(servers, serviceOnNetwork{id, a.Network})
				}
			default:
				refused = append(refused, id)
			}
		}
		candidates[on.network] = refused
	}
	return found
}

// hasRangeOn reports whether a policy allows a range with addresses of a network.
func hasRangeOn(spec model.ServiceSpec, n model.Network) bool {
	return slices.ContainsFunc(spec.AllowFrom, func(text string) bool {
		source, _ := model.ParseSource(text) // an invalid one allows nothing
		return slices.ContainsFunc(n.Subnets, func(sub model.Subnet) bool { return sub.Prefix.Overlaps(source.Range) })
	})
}

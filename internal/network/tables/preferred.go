package tables

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/policy"
)

// Nodes with a session have no route to an endpoint that the tables lack. So a successor on such a node cannot reply to a
// given-up client, and cannot call a hidden task. A follower then keeps using the tasks that it had with its session.

// serviceOnNetwork stands for the endpoints among which a balancer chooses.
type serviceOnNetwork struct {
	service swarmnet.ServiceID
	network swarmnet.NetworkID
}

// preferKnownEndpoints marks the endpoints that the node had with its session, if newer ones may fail its requests.
func preferKnownEndpoints(next, tables swarmnet.AssignmentSet) {
	isKnown := func(ep swarmnet.PeerEndpoint) bool { return ep.Meta.Created <= next.Revision }
	hasGivenUpClient := map[swarmnet.NetworkID]bool{}
	hasTaskWithoutSession := map[serviceOnNetwork]bool{}
	for id, ep := range next.Endpoints {
		if _, listed := tables.Endpoints[id]; !listed && ep.GivenUp && ep.Node == next.Self {
			hasGivenUpClient[ep.Network] = true
		}
		if isKnown(ep) && isWanted(ep) && ep.Node != "" && !hasSession(tables, ep.Node) {
			hasTaskWithoutSession[serviceOnNetwork{ep.Service, ep.Network}] = true
		}
	}
	mayNeedHiddenTask := callersOf(servicesWithHiddenTasks(tables, next.Revision), tables)
	for id, ep := range next.Endpoints {
		v, exists := tables.Services[ep.Service]
		// After a change by a user, the new tasks are the right ones.
		isUnchanged := exists && specRevision(v) <= next.Revision
		eligible := isUnchanged && isKnown(ep) && hasTaskWithoutSession[serviceOnNetwork{ep.Service, ep.Network}]
		// The clients of a published port get replies from every node, so they need not follow a given-up client.
		byPorts := eligible && mayNeedHiddenTask[ep.Service]
		preferred := byPorts || eligible && hasGivenUpClient[ep.Network]
		if ep.Preferred != preferred || ep.PreferredByPorts != byPorts {
			ep.Preferred, ep.PreferredByPorts = preferred, byPorts
			next.Endpoints[id] = ep
		}
	}
}

// servicesWithHiddenTasks returns the protected services, unchanged since a revision, for which the tables lack a task.
// It reads only the tables, because the task may be on a network that this node does not have.
func servicesWithHiddenTasks(tables swarmnet.AssignmentSet, revision uint64) (services []swarmnet.Service) {
	placedSlots := map[swarmnet.ServiceID]map[uint32]bool{}
	for id, v := range tables.Services {
		takesRequests := v.Spec.Mode.OwnsTasks() && !v.Spec.Mode.IsJob() && !v.Removing
		if v.Spec.HasPolicy() && takesRequests && specRevision(v) <= revision {
			placedSlots[id] = map[uint32]bool{}
		}
	}
	for _, ep := range tables.Endpoints {
		if slots := placedSlots[ep.Service]; slots != nil && ep.Node != "" {
			slots[ep.Slot] = true
		}
	}
	for id, slots := range placedSlots {
		v := tables.Services[id]
		wanted := int(v.Spec.Replicas)
		if v.Spec.Mode.PerNode() { // its tasks have no slots, and any of them will do
			wanted = 1
		}
		if len(slots) < wanted {
			services = append(services, v)
		}
	}
	return services
}

// callersOf returns the given services, and all that networks and policies let call them, directly or through others.
func callersOf(servers []swarmnet.Service, tables swarmnet.AssignmentSet) map[swarmnet.ServiceID]bool {
	if len(servers) == 0 {
		return nil
	}
	found := map[swarmnet.ServiceID]bool{}
	for _, v := range servers {
		found[v.ID] = true
	}
	candidates := map[swarmnet.NetworkID][]swarmnet.ServiceID{}
	for id, v := range tables.Services {
		for _, a := range v.Spec.Networks {
			candidates[a.Network] = append(candidates[a.Network], id)
		}
	}
	for len(servers) > 0 {
		server := servers[0]
		servers = servers[1:]
		allowed := policy.Of(server.Spec)
		for _, a := range server.Spec.Networks {
			admitsAny := !server.Spec.HasPolicy() || hasRangeOn(server.Spec, tables.Networks[a.Network])
			var refused []swarmnet.ServiceID
			for _, id := range candidates[a.Network] {
				caller := tables.Services[id]
				switch {
				case found[id]:
				case admitsAny || allowed.Names(swarmnet.ServiceSource(caller.Spec.PolicyName())):
					found[id] = true
					servers = append(servers, caller)
				default:
					refused = append(refused, id)
				}
			}
			candidates[a.Network] = refused
		}
	}
	return found
}

// hasRangeOn reports whether a policy allows a range with addresses of a network.
func hasRangeOn(spec swarmnet.ServiceSpec, n swarmnet.Network) bool {
	return slices.ContainsFunc(spec.AllowFrom, func(text string) bool {
		source, _ := swarmnet.ParseSource(text) // an invalid one allows nothing
		return slices.ContainsFunc(n.Subnets, func(sub swarmnet.Subnet) bool { return sub.Prefix.Overlaps(source.Range) })
	})
}

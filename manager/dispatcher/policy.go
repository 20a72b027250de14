package dispatcher

import (
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// A service's policy names the clients that its tasks accept. Each node enforces it by a filter with the addresses of
// those clients. A node that is down no longer updates its filters, although its tasks may still run.

// hasOutdatedPolicy reports whether an endpoint belongs to a task on a node that is down, and the task's filter may
// accept too much. An allowed address may have gone to a forbidden client meanwhile, so no other node may reach the
// task.
func hasOutdatedPolicy(s *state.State, e model.Endpoint) bool {
	if !s.NodeDown(e.Node) {
		return false
	}
	t, _ := s.Task(e.Task)
	v, _ := s.Service(t.Service)
	return v.Spec.HasPolicy() && !isPolicyStillSafe(s, v, e.Network, s.Shared().Node(e.Node).Applied)
}

// isPolicyStillSafe reports whether a filter that was applied at a revision certainly accepts only allowed clients.
// That is so if the service is unchanged, and every task that has got an address on the network since is an allowed
// client.
func isPolicyStillSafe(s *state.State, v model.Service, network model.NetworkID, applied uint64) bool {
	if isFromBackup(s, applied) || v.Meta.Updated > applied {
		return false
	}
	// The loop below checks only the addresses of tasks. A node that has joined since has addresses, too, and the filter
	// may wrongly accept those in two cases. On the ingress network, the node may have got the address of a former client.
	// And a filter lists the forbidden addresses within an allowed range (policy.Filter.Except), but lacks the new node's.
	ingress, _ := s.IngressNetwork()
	if network == ingress.ID || slices.ContainsFunc(v.Spec.AllowFrom, isRange) {
		return false
	}
	servicePolicy := policy.Of(v.Spec)
	for e := range s.EndpointsByNetwork(network) {
		client := s.Shared().Service(e.Service)
		// Names reports whether the policy lists the client's service.
		isAllowed := client != nil && servicePolicy.Names(model.ServiceSource(client.Spec.PolicyName()))
		if e.Meta.Updated > applied && !isAllowed {
			return false
		}
	}
	return true
}

// isFromBackup reports whether the revision that a node has applied is from before a restore. The restore has lost the
// latest changes, so the node may have applied a policy that this state lacks.
func isFromBackup(s *state.State, applied uint64) bool {
	cluster, _ := s.Cluster()
	return cluster.Recovery != nil && applied <= cluster.Recovery.Revision
}

func isRange(source string) bool {
	parsed, _ := model.ParseSource(source) // an invalid one allows nothing
	return parsed.Range.IsValid()
}

// markPolicyTasksOfDownNodesDirty has the assignments of some tasks computed again: those that have a policy, and may
// still run on a node that is down. For these, hasOutdatedPolicy depends on the endpoints and services of others.
func (b *stateDeltaBuilder) markPolicyTasksOfDownNodesDirty() {
	view := b.to.Shared()
	for n := range view.Nodes() {
		if n.Status.State != model.NodeDown {
			continue
		}
		for t := range view.TasksByNode(n.ID) {
			if v := view.Service(t.Service); v != nil && v.Spec.HasPolicy() && !t.Status.State.Terminal() {
				b.dirtyTasks[t.ID] = true
			}
		}
	}
}

package agent

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// withOrphanedTaskEndpoints returns the set with the last endpoints of orphaned tasks, as long as their workloads run.
// While the daemon of a node is away, the managers mark its tasks as orphaned and release their endpoints. When the
// daemon returns, the node's own balancers still route to such a task, and it may be answering requests. Its network
// must stay until it has stopped. The result is stored as the last set for the next call.
func (a *Agent) withOrphanedTaskEndpoints(set model.AssignmentSet) model.AssignmentSet {
	a.planning.planned = keepOrphanedTaskEndpoints(a.planning.planned, set, a.isWorkloadRunning)
	return a.planning.planned
}

// isWorkloadRunning reports whether a task's workload has started and not ended.
func (a *Agent) isWorkloadRunning(id model.TaskID) bool {
	phase := a.parts.executor.Status(id).Phase
	return phase == executor.Starting || phase == executor.Running
}

// keepOrphanedTaskEndpoints returns set with the endpoints that its running orphaned tasks had in last.
func keepOrphanedTaskEndpoints(last, set model.AssignmentSet, isRunning func(model.TaskID) bool,
) model.AssignmentSet {
	orphaned := map[model.TaskID]bool{}
	for id, t := range set.Tasks {
		if t.Status.State == model.TaskOrphaned && isRunning(id) {
			orphaned[id] = true
		}
	}
	if len(orphaned) == 0 || last.Cluster.ID != set.Cluster.ID {
		return set
	}
	endpoints := maps.Clone(set.Endpoints)
	for id, ep := range last.Endpoints {
		n, known := set.Networks[ep.Network]
		sameNetwork := known && n.VNI == last.Networks[ep.Network].VNI
		if !orphaned[ep.Task] || ep.Node != set.Self || !sameNetwork || isAddrReassigned(set, ep) {
			continue
		}
		ep.Desired = model.DesireShutdown // it accepts no new connections
		endpoints[id] = ep
	}
	set.Endpoints = endpoints
	return set
}

// isAddrReassigned reports whether an endpoint of set has an address of ep, which is from an earlier set.
func isAddrReassigned(set model.AssignmentSet, ep model.PeerEndpoint) bool {
	isAddrOfEndpoint := func(a netip.Prefix) bool { return slices.Contains(ep.Addrs, a) }
	for _, other := range set.Endpoints {
		if other.Network == ep.Network && slices.ContainsFunc(other.Addrs, isAddrOfEndpoint) {
			return true
		}
	}
	return false
}

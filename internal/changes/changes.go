// Package changes compares successive states of the assignments and the gossip view. It returns the services, and the
// tasks without a service, that differ. So results that depend on them need not be computed again for all services.
//
// This is one of six stages between the managers and a node's kernel. Each finds out what has changed and passes on only
// that. The processor times are for the change of one task among 5,000, with 50 of them on the node:
//
//   - wire.DeltaOf, in the managers' dispatcher: nodes that a change does not concern get no message, and others only the
//     difference (5 ms). Encoding a whole set takes 9 ms, and sending and decoding it come on top.
//   - Log and Step.Since, in the agent: only services that have changed are computed again (5 ms). All take 55 ms.
//   - reconcile.Loop.Set: a desired state that has not changed causes no pass over the kernel (0.02 ms for the networks,
//     0.04 ms for the published ports).
//   - agent/runner: a task that has not changed does not wake its runner (0.3 ms for all). The loop of its sandbox compares
//     no state again, only the number of the change.
//   - kernelwatch.DirtyFlag: while no kernel event says that the kernel has changed, the difference is applied without
//     reading the kernel first.
//   - nft.Memo: tables that no other program has changed are not read, and only the changed elements are built.
//
// `go test ./agent/runner -run XXX -bench Stages` measures the stages that need no kernel.
package changes

import (
	"cmp"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/gossip"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// mostChanged is the maximum number of owners that are computed separately.
const mostChanged = 100

// Owner has tasks and endpoints. It is a service, or a task that belongs to none.
type Owner struct {
	Service swarmnet.ServiceID
	Task    swarmnet.TaskID
}

// OwnerOf returns the owner of a task's endpoints.
func OwnerOf(service swarmnet.ServiceID, task swarmnet.TaskID) Owner {
	if service != "" {
		return Owner{Service: service}
	}
	return Owner{Task: task}
}

// Compare orders tasks without a service before services, then by id.
func (o Owner) Compare(p Owner) int {
	return cmp.Or(cmp.Compare(o.Service, p.Service), cmp.Compare(o.Task, p.Task))
}

func ownerOf(ep swarmnet.PeerEndpoint) Owner { return OwnerOf(ep.Service, ep.Task) }

// difference is the difference between two states.
type difference struct {
	owners    map[Owner]bool
	endpoints map[swarmnet.EndpointID]bool // endpoints that the managers have changed
	tasks     bool                         // the node has other tasks than before
}

// differ compares two states. ok is false if more than services, their endpoints and tasks differs.
func differ(was, is swarmnet.AssignmentSet, wasView, isView gossip.View) (d difference, ok bool) {
	delta, _ := wire.DeltaOf(was, is)
	same := maps.Equal(wasView.Nodes, isView.Nodes) && maps.Equal(wasView.Unreached, isView.Unreached)
	if delta.Global(was) || !same {
		return d, false
	}
	d = difference{owners: map[Owner]bool{}, endpoints: map[swarmnet.EndpointID]bool{}}
	for _, id := range slices.AppendSeq(delta.RemovedServices, maps.Keys(delta.Set.Services)) {
		d.owners[Owner{Service: id}] = true
	}
	for _, id := range slices.AppendSeq(delta.RemovedTasks, maps.Keys(delta.Set.Tasks)) {
		for _, set := range []swarmnet.AssignmentSet{was, is} {
			if t, there := set.Tasks[id]; there {
				d.owners[OwnerOf(t.Service, id)] = true
			} else {
				d.tasks = true
			}
		}
	}
	changed := func(id swarmnet.EndpointID) {
		for _, set := range []swarmnet.AssignmentSet{was, is} {
			if ep, there := set.Endpoints[id]; there {
				d.owners[ownerOf(ep)] = true
			}
		}
	}
	for _, id := range slices.AppendSeq(delta.RemovedEndpoints, maps.Keys(delta.Set.Endpoints)) {
		d.endpoints[id] = true
		changed(id)
	}
	gossip.Differ(wasView, isView, changed)
	return d, true
}

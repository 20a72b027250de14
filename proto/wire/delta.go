package wire

import (
	"maps"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Delta is the difference between two assignment sets of a node.
type Delta struct {
	From uint64 // revision of the set to which the delta applies
	// Set has the new and changed objects. Its revision, cluster view and self are those of the resulting set.
	Set              model.AssignmentSet
	RemovedNodes     []model.NodeID
	RemovedNetworks  []model.NetworkID
	RemovedServices  []model.ServiceID
	RemovedEndpoints []model.EndpointID
	RemovedTasks     []model.TaskID
	RemovedSecrets   []model.SecretID
}

// DeltaOf returns the difference between two sets: DeltaOf(from, to).Apply(from) equals to. changed is false if only
// their revisions differ.
func DeltaOf(from, to model.AssignmentSet) (d Delta, changed bool) {
	d.From = from.Revision
	d.Set.Revision, d.Set.Cluster, d.Set.Self = to.Revision, to.Cluster, to.Self
	d.Set.TablesRevision = to.TablesRevision
	d.Set.Nodes, d.RemovedNodes = diff(from.Nodes, to.Nodes, deepEqual)
	d.Set.Networks, d.RemovedNetworks = diff(from.Networks, to.Networks, deepEqual)
	d.Set.Services, d.RemovedServices = diff(from.Services, to.Services, deepEqual)
	d.Set.Endpoints, d.RemovedEndpoints = diff(from.Endpoints, to.Endpoints, model.PeerEndpoint.Equal)
	d.Set.Tasks, d.RemovedTasks = diff(from.Tasks, to.Tasks, deepEqual)
	d.Set.Secrets, d.RemovedSecrets = diff(from.Secrets, to.Secrets, deepEqual)
	n := len(d.Set.Services) + len(d.RemovedServices) + len(d.Set.Endpoints) + len(d.RemovedEndpoints) +
		len(d.Set.Tasks) + len(d.RemovedTasks) + len(d.Set.Secrets) + len(d.RemovedSecrets)
	return d, n > 0 || d.Global(from)
}

// Global reports whether the nodes, the networks or the cluster differ from the set to which the delta applies.
func (d Delta) Global(from model.AssignmentSet) bool {
	return len(d.Set.Nodes)+len(d.RemovedNodes)+len(d.Set.Networks)+len(d.RemovedNetworks) > 0 || d.Set.Self != from.Self || !reflect.DeepEqual(d.Set.Cluster, from.Cluster)
}

// Apply returns the set that results from a delta. It does not change from, but may share maps with it.
func (d Delta) Apply(from model.AssignmentSet) model.AssignmentSet {
	return model.AssignmentSet{
		Revision: d.Set.Revision, TablesRevision: d.Set.TablesRevision, Cluster: d.Set.Cluster, Self: d.Set.Self,
		Nodes:     apply(from.Nodes, d.Set.Nodes, d.RemovedNodes),
		Networks:  apply(from.Networks, d.Set.Networks, d.RemovedNetworks),
		Services:  apply(from.Services, d.Set.Services, d.RemovedServices),
		Endpoints: apply(from.Endpoints, d.Set.Endpoints, d.RemovedEndpoints),
		Tasks:     apply(from.Tasks, d.Set.Tasks, d.RemovedTasks),
		Secrets:   apply(from.Secrets, d.Set.Secrets, d.RemovedSecrets),
	}
}

func deepEqual[T any](a, b T) bool { return reflect.DeepEqual(a, b) }

// diff returns the new and changed values of a map, and the removed keys in order. Maps that share memory are equal.
func diff[K ~string, V any](from, to map[K]V, equal func(a, b V) bool) (set map[K]V, removed []K) {
	set = map[K]V{}
	if reflect.ValueOf(from).Pointer() == reflect.ValueOf(to).Pointer() {
		return set, nil
	}
	kept := 0
	for k, v := range to {
		was, had := from[k]
		if had {
			kept++
		}
		if !had || !model.Copies(&was, &v) && !equal(was, v) {
			set[k] = v
		}
	}
	if kept == len(from) {
		return set, nil
	}
	for k := range from {
		if _, ok := to[k]; !ok {
			removed = append(removed, k)
		}
	}
	slices.Sort(removed)
	return set, removed
}

// apply returns a map with the changes. It copies the map only if there are any.
func apply[K ~string, V any](from, changed map[K]V, removed []K) map[K]V {
	if len(changed) == 0 && len(removed) == 0 {
		return from
	}
	out := maps.Clone(from)
	if out == nil {
		out = make(map[K]V, len(changed))
	}
	for _, k := range removed {
		delete(out, k)
	}
	maps.Copy(out, changed)
	return out
}

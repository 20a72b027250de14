// Package changes compares successive states of the assignments and the gossip view. It cuts the same small part out of
// both: the tasks and services that differ, and all else that their results depend on. A user computes its results for
// the two parts, and applies their difference to its last result. So a step costs a comparison of the states, and
// otherwise only what has changed.
//
// This is one of the stages between the managers and a node's kernel. Each finds out what has changed and passes on
// only that:
//
//   - The managers' dispatcher sends a node the difference to its last set, if there is any.
//   - Log and Step.Since, in the agent: only the parts are computed again, for the desired state and for the names.
//   - reconcile.Loop.Set: a desired state that has not changed causes no pass over the kernel.
//   - agent/runner: a task that has not changed does not wake its runner.
//   - kernelwatch: the difference is applied without reading the kernel first. A kernel event causes a look at the
//     network or the sandbox that it names.
//   - nft.Memo: tables that no other program has changed are not read, and only the changed elements are built.
//
// Everything is computed again if a node comes, goes or describes itself differently, if an existing network or the
// ingress network changes, or if the cluster's settings for the data path do.
//
// `go test ./overlay/changes ./agent/runner -run XXX -bench .` measures the stages that need no kernel.
package changes

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Owner has tasks and endpoints. It is a service, or a task that belongs to none.
type Owner struct {
	Service model.ServiceID
	Task    model.TaskID
}

// OwnerOf returns the owner of a task's endpoints.
func OwnerOf(service model.ServiceID, task model.TaskID) Owner {
	if service != "" {
		return Owner{Service: service}
	}
	return Owner{Task: task}
}

// Compare orders tasks without a service before services, then by id.
func (o Owner) Compare(p Owner) int {
	return cmp.Or(cmp.Compare(o.Service, p.Service), cmp.Compare(o.Task, p.Task))
}

// difference is the difference between two states.
type difference struct {
	// tasks have changed: their endpoints, their gossip rows, the health of their node, or the node's own task.
	tasks    map[model.TaskID]bool
	services map[model.ServiceID]bool
	networks map[model.NetworkID]bool // they have come or gone
	former   []model.PeerEndpoint     // the old versions of the endpoints that the managers have changed
}

func (d difference) none() bool { return len(d.tasks)+len(d.services)+len(d.networks) == 0 }

// onlyRelabels reports whether nothing differs but the labels and revisions of services.
func (d difference) onlyRelabels(was, is model.AssignmentSet) bool {
	if len(d.tasks)+len(d.networks) > 0 {
		return false
	}
	for id := range d.services {
		a, b := was.Services[id], is.Services[id]
		samePorts := slices.Equal(a.Ports, b.Ports) && slices.Equal(a.Spec.Ports, b.Spec.Ports) &&
			slices.Equal(a.Retired, b.Retired)
		if !samePorts || !reflect.DeepEqual(unlabelled(a), unlabelled(b)) {
			return false
		}
	}
	return true
}

// unlabelled returns a service without its labels, revisions and former specs. It also lacks the ports, because
// reflection is too slow for thousands.
func unlabelled(s model.Service) model.Service {
	s.Meta, s.SpecVersion, s.SpecUpdated, s.Allocated = model.Meta{}, 0, 0, 0
	s.Previous, s.Replaced, s.Spec.Labels, s.Spec.DockerForm = nil, nil, nil, ""
	s.Ports, s.Spec.Ports, s.Retired = nil, nil, nil
	return s
}

// differ compares two states. ok is false if the difference may affect all results.
func differ(was, is *Step) (d difference, ok bool) {
	delta, _ := wire.DeltaOf(was.Set, is.Set)
	nodes, ok := changedHealth(was, is, delta)
	if !ok || was.Set.Self != is.Set.Self || !reflect.DeepEqual(dataPath(was.Set.Cluster), dataPath(is.Set.Cluster)) {
		return d, false
	}
	followed, follows := was.Set.TablesRevision != 0, is.Set.TablesRevision != 0
	if followed != follows { // gossip.Usable trusts such a set less
		return d, false
	}
	d = difference{
		tasks: keysOf(delta.Set.Tasks, delta.RemovedTasks), services: keysOf(delta.Set.Services, delta.RemovedServices),
		networks: keysOf(delta.Set.Networks, delta.RemovedNetworks),
	}
	for id := range d.networks {
		a, had := was.Set.Networks[id]
		if b, has := is.Set.Networks[id]; had && has || a.Spec.Ingress || b.Spec.Ingress {
			return d, false
		}
	}
	changed := func(id model.EndpointID) {
		if ep, has := is.Set.Endpoints[id]; has {
			d.tasks[ep.Task] = true
		}
	}
	for id := range keysOf(delta.Set.Endpoints, delta.RemovedEndpoints) {
		if ep, had := was.Set.Endpoints[id]; had {
			d.tasks[ep.Task], d.former = true, append(d.former, ep)
		}
		changed(id)
	}
	gossip.Differ(was.View, is.View, changed)
	d.addDependents(is.Set, nodes)
	return d, true
}

// addDependents adds the tasks on some nodes, and the tasks and services on the networks that have come or gone.
func (d difference) addDependents(set model.AssignmentSet, nodes map[model.NodeID]bool) {
	if len(nodes)+len(d.networks) == 0 {
		return
	}
	for _, ep := range set.Endpoints {
		if nodes[ep.Node] || d.networks[ep.Network] {
			d.tasks[ep.Task] = true
		}
	}
	if len(d.networks) == 0 {
		return
	}
	changed := func(a model.NetworkAttachment) bool { return d.networks[a.Network] }
	for id, s := range set.Services {
		if slices.ContainsFunc(s.Spec.Networks, changed) {
			d.services[id] = true
		}
	}
	for id, t := range set.Tasks {
		if slices.ContainsFunc(t.Attachments(), changed) {
			d.tasks[id] = true
		}
	}
}

// changedHealth returns the nodes with another state, liveness, reach or labels. ok is false if nodes differ in more
// than that and the managers' records about them, or if this node has other labels.
func changedHealth(was, is *Step, delta wire.Delta) (nodes map[model.NodeID]bool, ok bool) {
	nodes = map[model.NodeID]bool{}
	for id, n := range delta.Set.Nodes {
		old, had := was.Set.Nodes[id]
		if !had || !reflect.DeepEqual(location(old), location(n)) {
			return nil, false
		}
		labelled := !maps.Equal(old.Spec.Labels, n.Spec.Labels) // they decide which tasks are near
		if labelled && id == is.Set.Self {
			return nil, false
		}
		if labelled || old.Status.State != n.Status.State {
			nodes[id] = true
		}
	}
	eachChanged(was.View.Nodes, is.View.Nodes, func(id model.NodeID) { nodes[id] = true })
	eachChanged(was.View.Answering, is.View.Answering, func(id model.NodeID) { nodes[id] = true })
	eachChanged(was.View.Unreached, is.View.Unreached, func(w gossip.Way) { nodes[w.Node] = true })
	return nodes, len(delta.RemovedNodes) == 0
}

// location returns a node without the fields that affect no result, and without its status.
func location(n model.Node) model.Node {
	n.Meta, n.Spec, n.Status = model.Meta{}, model.NodeSpec{}, model.NodeStatus{}
	n.Epoch, n.Applied, n.SpecUpdated, n.Degraded, n.Failures = 0, 0, 0, nil, nil
	n.RaftID, n.CertSerial, n.RootStage, n.Description.Routes = 0, "", 0, nil
	return n
}

// dataPath returns a cluster's view without the fields that affect no result.
func dataPath(c model.ClusterView) model.ClusterView {
	c.GossipKeys, c.RootCert, c.RootStage, c.Managers, c.Attachable = nil, nil, 0, nil, nil
	return c
}

// eachChanged calls fn for the keys with different values in two maps. A missing value counts as zero.
func eachChanged[K, V comparable](a, b map[K]V, fn func(K)) {
	if reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer() {
		return
	}
	kept := 0
	for k, v := range b {
		was, had := a[k]
		if had {
			kept++
		}
		if was != v {
			fn(k)
		}
	}
	if kept == len(a) {
		return
	}
	for k, v := range a {
		if b[k] != v {
			fn(k)
		}
	}
}

// keysOf returns the keys of a map and some more.
func keysOf[K comparable, V any](m map[K]V, more []K) map[K]bool {
	out := make(map[K]bool, len(m)+len(more))
	for _, k := range slices.AppendSeq(more, maps.Keys(m)) {
		out[k] = true
	}
	return out
}

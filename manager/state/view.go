package state

import (
	"iter"

	"github.com/swarmnet/swarmnet/model"
)

// Objects are returned by value. The data that they point to is shared and must not be modified.

func values[T any](t *table[*item[T]]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, it := range t.all() {
			if !yield(it.v) {
				return
			}
		}
	}
}

func value[T any](t *table[*item[T]], id string) (T, bool) {
	if it, ok := t.get(id); ok {
		return it.v, true
	}
	var zero T
	return zero, false
}

// valuesByIndex iterates over objects through the keys of an index that begin with prefix. The last part of each key is
// the object's id.
func valuesByIndex[T any](s *State, index int, prefix string, t *table[*item[T]]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for k := range s.index[index].prefix(prefix) {
			if v, ok := value(t, lastPart(k)); ok && !yield(v) {
				return
			}
		}
	}
}

// Cluster returns the cluster, or false if it has not been created yet.
func (s *State) Cluster() (model.Cluster, bool) {
	if s.cluster == nil {
		return model.Cluster{}, false
	}
	return s.cluster.v, true
}

// Node returns the node with an id.
func (s *State) Node(id model.NodeID) (model.Node, bool) { return value(&s.nodes, string(id)) }

// Nodes iterates over all nodes by id.
func (s *State) Nodes() iter.Seq[model.Node] { return values(&s.nodes) }

// NodeCount returns the number of nodes.
func (s *State) NodeCount() int { return s.nodes.len() }

// NodesByName iterates over the nodes that are shown under a name. Several nodes may share a hostname.
func (s *State) NodesByName(name string) iter.Seq[model.Node] {
	return valuesByIndex(s, byNodeName, name+sep, &s.nodes)
}

// Network returns the network with an id.
func (s *State) Network(id model.NetworkID) (model.Network, bool) {
	return value(&s.networks, string(id))
}

// Networks iterates over all networks by id.
func (s *State) Networks() iter.Seq[model.Network] { return values(&s.networks) }

// NetworkByName returns the network with a name.
func (s *State) NetworkByName(name string) (model.Network, bool) {
	id, _ := s.index[byNetworkName].get(name)
	return s.Network(model.NetworkID(id))
}

// IngressNetwork returns the network of the routing mesh, whether it is allocated or not.
func (s *State) IngressNetwork() (model.Network, bool) {
	id, _ := s.index[byIngress].get("")
	return s.Network(model.NetworkID(id))
}

// FreeVNI returns the lowest VNI from FirstVNI on that no network has or requests.
func (s *State) FreeVNI() (model.VNI, bool) {
	want := model.FirstVNI
	for k := range s.index[byVNI].from(be32(uint32(want))) {
		if model.VNI(fromBE32(k)) != want {
			break
		}
		want++
	}
	return want, want <= model.MaxVNI
}

// Service returns the service with an id.
func (s *State) Service(id model.ServiceID) (model.Service, bool) {
	return value(&s.services, string(id))
}

// Services iterates over all services by id, including those that are being removed.
func (s *State) Services() iter.Seq[model.Service] { return values(&s.services) }

// ServiceByName returns the service with a name. It ignores services that are being removed, because their names are
// free.
func (s *State) ServiceByName(name string) (model.Service, bool) {
	id, _ := s.index[byServiceName].get(name)
	return s.Service(model.ServiceID(id))
}

// ServicesByNetwork iterates over the services on a network, including those that are being removed.
func (s *State) ServicesByNetwork(n model.NetworkID) iter.Seq[model.Service] {
	return valuesByIndex(s, byServiceNetwork, string(n)+sep, &s.services)
}

// PortHolder returns the service that publishes a port. If several services publish it in host mode, it returns the
// first by id.
func (s *State) PortHolder(p model.Protocol, port uint16) (model.Service, bool) {
	key := portKey(p, port)
	for k := range s.index[byPort].prefix(key) {
		return s.Service(model.ServiceID(k[len(key):]))
	}
	return model.Service{}, false
}

// Task returns the task with an id.
func (s *State) Task(id model.TaskID) (model.Task, bool) { return value(&s.tasks, string(id)) }

// Tasks iterates over all tasks by id.
func (s *State) Tasks() iter.Seq[model.Task] { return values(&s.tasks) }

// TaskCount returns the number of tasks.
func (s *State) TaskCount() int { return s.tasks.len() }

// TasksByService iterates over the tasks of a service by slot, and within a slot in order of creation.
func (s *State) TasksByService(id model.ServiceID) iter.Seq[model.Task] {
	return s.serviceTaskValues(string(id) + sep)
}

// TasksBySlot iterates over the tasks in one slot of a service in order of creation. All tasks of a global service are
// in slot 0.
func (s *State) TasksBySlot(id model.ServiceID, slot uint32) iter.Seq[model.Task] {
	return s.serviceTaskValues(slotPrefix(id, slot))
}

// TasksByNode iterates over the tasks on a node by service. It includes ended tasks, and tasks of global services that
// are not placed yet.
func (s *State) TasksByNode(id model.NodeID) iter.Seq[model.Task] {
	return valuesByIndex(s, byTaskNode, string(id)+sep, &s.tasks)
}

// StandaloneTasks iterates over the standalone sandboxes of a node that are on networks of the cluster.
func (s *State) StandaloneTasks(id model.NodeID) iter.Seq[model.Task] {
	return valuesByIndex(s, byTaskNode, join(id, model.ServiceID(""))+sep, &s.tasks)
}

// AssignedTasks iterates over the tasks that a node must know: those placed on it that have not ended, and all its
// standalone sandboxes. A task that was orphaned while the node was away stays included until it is removed, so that
// the node stops it.
func (s *State) AssignedTasks(id model.NodeID) iter.Seq[model.Task] {
	return func(yield func(model.Task) bool) {
		for t := range s.TasksByNode(id) {
			if Assigned(t) && !yield(t) {
				return
			}
		}
	}
}

// Assigned reports whether a task is one of the AssignedTasks of its node.
func Assigned(t model.Task) bool {
	st := t.Status.State
	return st >= model.TaskAssigned && !st.Terminal() || st == model.TaskOrphaned || t.Standalone()
}

// BalancedIn reports whether the load balancing of an existing task or service changed at a revision above after and up
// to upTo.
func (s *State) BalancedIn(after, upTo uint64) bool {
	for k := range s.index[byBalanced].from(be64(after + 1)) {
		return fromBE64(k[:8]) <= upTo
	}
	return false
}

// Endpoint returns the endpoint with an id.
func (s *State) Endpoint(id model.EndpointID) (model.Endpoint, bool) {
	return value(&s.endpoints, string(id))
}

// Endpoints iterates over all endpoints by id.
func (s *State) Endpoints() iter.Seq[model.Endpoint] { return values(&s.endpoints) }

// EndpointsByNetwork iterates over the endpoints on a network by id.
func (s *State) EndpointsByNetwork(n model.NetworkID) iter.Seq[model.Endpoint] {
	return valuesByIndex(s, byEndpointNetwork, string(n)+sep, &s.endpoints)
}

// EndpointsByTask iterates over the endpoints of a task by id.
func (s *State) EndpointsByTask(t model.TaskID) iter.Seq[model.Endpoint] {
	return valuesByIndex(s, byEndpointTask, string(t)+sep, &s.endpoints)
}

// endpointsOf returns the endpoints of a task as a slice, so that the caller may modify the State while it iterates.
func (s *State) endpointsOf(t model.TaskID) []model.Endpoint {
	var out []model.Endpoint
	for e := range s.EndpointsByTask(t) {
		out = append(out, e)
	}
	return out
}

// NeedsIngressEndpoint reports whether the tasks of a service need an endpoint on the ingress network. They do if the
// service publishes ports on the routing mesh and none of its other networks has a gateway through which replies could
// leave.
func (s *State) NeedsIngressEndpoint(spec model.ServiceSpec) bool {
	if !spec.PublishesIngress() {
		return false
	}
	for _, a := range spec.Networks {
		if n, ok := s.Network(a.Network); ok && n.RoutesPorts() {
			return false
		}
	}
	return true
}

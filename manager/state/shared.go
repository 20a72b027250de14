package state

import (
	"iter"

	"github.com/swarmnet/swarmnet/model"
)

// Shared reads a State without copying objects, because a task takes a kilobyte. It returns pointers to the State's own
// objects, which must not be modified. A command never changes an object, but stores another. The result for an object
// that does not exist is nil.
type Shared struct{ s *State }

// Shared returns a reader for callers that go through many objects.
func (s *State) Shared() Shared { return Shared{s} }

func pointer[T any](t *table[*item[T]], id string) *T {
	if it, ok := t.get(id); ok {
		return &it.v
	}
	return nil
}

func pointers[T any](t *table[*item[T]]) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for _, it := range t.all() {
			if !yield(&it.v) {
				return
			}
		}
	}
}

// pointersByIndex is like valuesByIndex, without copying the objects.
func pointersByIndex[T any](s *State, index int, prefix string, t *table[*item[T]]) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for k := range s.index[index].prefix(prefix) {
			if v := pointer(t, lastPart(k)); v != nil && !yield(v) {
				return
			}
		}
	}
}

// Node is like State.Node.
func (r Shared) Node(id model.NodeID) *model.Node { return pointer(&r.s.nodes, string(id)) }

// Nodes is like State.Nodes.
func (r Shared) Nodes() iter.Seq[*model.Node] { return pointers(&r.s.nodes) }

// Networks is like State.Networks.
func (r Shared) Networks() iter.Seq[*model.Network] { return pointers(&r.s.networks) }

// Service is like State.Service.
func (r Shared) Service(id model.ServiceID) *model.Service {
	return pointer(&r.s.services, string(id))
}

// Services is like State.Services.
func (r Shared) Services() iter.Seq[*model.Service] { return pointers(&r.s.services) }

// ServicesByNetwork is like State.ServicesByNetwork.
func (r Shared) ServicesByNetwork(id model.NetworkID) iter.Seq[*model.Service] {
	return pointersByIndex(r.s, byServiceNetwork, string(id)+sep, &r.s.services)
}

// Task is like State.Task.
func (r Shared) Task(id model.TaskID) *model.Task { return pointer(&r.s.tasks, string(id)) }

// Tasks is like State.Tasks.
func (r Shared) Tasks() iter.Seq[*model.Task] { return pointers(&r.s.tasks) }

// TasksByService is like State.TasksByService.
func (r Shared) TasksByService(id model.ServiceID) iter.Seq[*model.Task] {
	return r.s.serviceTaskPointers(string(id) + sep)
}

// TasksByNode is like State.TasksByNode.
func (r Shared) TasksByNode(id model.NodeID) iter.Seq[*model.Task] {
	return pointersByIndex(r.s, byTaskNode, string(id)+sep, &r.s.tasks)
}

// TasksBeside iterates over all tasks in the same slot as t, including t if it is stored, in order of creation. For a
// global service, it iterates over the service's tasks on t's node instead.
func (r Shared) TasksBeside(t *model.Task) iter.Seq[*model.Task] {
	if t.Slot == 0 {
		return pointersByIndex(r.s, byTaskNode, join(t.Node, t.Service)+sep, &r.s.tasks)
	}
	return r.s.serviceTaskPointers(slotPrefix(t.Service, t.Slot))
}

// Waiting iterates over the ids and services of the tasks that wait for a planner in state st, in order of creation.
// New tasks wait for addresses, and pending ones for a node. If the State is the view of a planner's Draft, the caller
// may apply commands during the iteration.
func (r Shared) Waiting(st model.TaskState) iter.Seq2[model.TaskID, model.ServiceID] {
	// Mark the index as copy-on-write, so that later commands leave this copy of it alone.
	r.s.index[byTaskWaiting].shareIfOwned()
	waiting := r.s.index[byTaskWaiting]
	const idStart = 1 + be64Len + len(sep) // after the state and the revision
	return func(yield func(model.TaskID, model.ServiceID) bool) {
		for k, service := range waiting.prefix(string([]byte{byte(st)})) {
			if !yield(model.TaskID(k[idStart:]), model.ServiceID(service)) {
				return
			}
		}
	}
}

// Endpoint is like State.Endpoint.
func (r Shared) Endpoint(id model.EndpointID) *model.Endpoint {
	return pointer(&r.s.endpoints, string(id))
}

// HasEndpoints reports whether a task has any endpoint.
func (r Shared) HasEndpoints(id model.TaskID) bool {
	for range r.s.index[byEndpointTask].prefix(string(id) + sep) {
		return true
	}
	return false
}

// Slot returns the record of a slot by its id.
func (r Shared) Slot(id string) *model.Slot { return pointer(&r.s.slots, id) }

// Secret returns a secret, a config, or the credentials for a registry.
func (r Shared) Secret(id model.SecretID) *model.Secret {
	return pointer(&r.s.secrets, string(id))
}

// Lost reports whether a task was given to a node and has not ended, but that node is down.
func (r Shared) Lost(t *model.Task) bool {
	return t.Status.State >= model.TaskAssigned && !t.Status.State.Terminal() && r.s.NodeDown(t.Node)
}

// AnsweringNodes returns the names of the nodes without a session that answer a connected manager's probes of the data
// path.
func (r Shared) AnsweringNodes() map[string]bool {
	answering := map[string]bool{}
	for n := range r.Nodes() {
		// The paths of an outbound-only node say how it would reach the others, even dead ones.
		if n.Status.State != model.NodeReady || n.Description.OutboundOnly {
			continue
		}
		for _, path := range n.Paths {
			answering[path.Node] = true
		}
	}
	return answering
}

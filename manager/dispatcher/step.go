package dispatcher

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// Steps computes what has changed between two states, once for all feeds that take the same step. The zero value is
// ready to use, also by several goroutines.
type Steps struct {
	mu   sync.Mutex
	to   *state.State
	from map[*state.State]*step
}

func (c *Steps) between(from *outline, to *state.State) *step {
	if c == nil {
		return newStep(from, to)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.to != to {
		c.to, c.from = to, map[*state.State]*step{}
	}
	if c.from[from.State] == nil {
		c.from[from.State] = newStep(from, to)
	}
	return c.from[from.State]
}

// outline is a state with the parts of the assignments that are the same for all nodes. It is immutable.
type outline struct {
	*state.State
	cluster swarmnet.ClusterView
	ingress swarmnet.NetworkID // empty if there is no routing mesh
	// forwarded counts the services with a port on the mesh for each of their networks.
	forwarded map[swarmnet.NetworkID]int
}

func newOutline(s *state.State) *outline {
	ingress, _ := s.IngressNetwork()
	o := &outline{State: s, cluster: clusterView(s), ingress: ingress.ID, forwarded: map[swarmnet.NetworkID]int{}}
	for v := range s.Services() {
		for _, n := range forwardedNetworks(v) {
			o.forwarded[n]++
		}
	}
	return o
}

func published(v swarmnet.Service) bool { return len(v.IngressPorts()) > 0 }

func forwardedNetworks(v swarmnet.Service) []swarmnet.NetworkID {
	if !published(v) {
		return nil
	}
	return networkIDs(v.Spec.Networks)
}

func networkIDs(attachments []swarmnet.NetworkAttachment) (out []swarmnet.NetworkID) {
	for _, a := range attachments {
		out = append(out, a.Network)
	}
	return out
}

// step is the difference between two states, sorted by who may need it. It is immutable.
type step struct {
	to             *outline
	clusterChanged bool
	nodes          set[swarmnet.NodeID]    // that other nodes see changed
	networks       set[swarmnet.NetworkID] // changed, or now forwarded to or no longer
	services       set[swarmnet.ServiceID] // that nodes see changed
	published      set[swarmnet.ServiceID] // those of them with a port on the mesh in either state
	on             map[swarmnet.NetworkID]*onNetwork
	// own has the tasks that may have changed for their nodes. It also has each node that has changed itself.
	own map[swarmnet.NodeID]set[swarmnet.TaskID]
}

type set[K comparable] map[K]bool

// onNetwork has the changes on one network.
type onNetwork struct {
	services  []swarmnet.ServiceID
	endpoints []endpointChange
}

// endpointChange has a zero value for the state in which the endpoint does not exist.
type endpointChange struct{ was, is seenEndpoint }

type seenEndpoint struct {
	swarmnet.PeerEndpoint
	hidden bool // from all nodes but its own
}

func see(s *state.State, e swarmnet.Endpoint) seenEndpoint {
	if e.ID == "" {
		return seenEndpoint{}
	}
	return seenEndpoint{peerEndpoint(s, e), outdatedPolicy(s, e)}
}

func (e seenEndpoint) seenBy(n swarmnet.NodeID) bool { return e.ID != "" && (e.Node == n || !e.hidden) }

// stepper builds a step.
type stepper struct {
	*step
	from      *outline
	tasks     set[swarmnet.TaskID]
	endpoints set[swarmnet.EndpointID]
	cluster   bool // the cluster's view must be computed again
	allTasks  bool
	copied    bool // to.forwarded is its own map
}

func newStep(from *outline, to *state.State) *step {
	ingress, _ := to.IngressNetwork()
	b := stepper{from: from, tasks: set[swarmnet.TaskID]{}, endpoints: set[swarmnet.EndpointID]{}, step: &step{
		to:    &outline{State: to, cluster: from.cluster, ingress: ingress.ID, forwarded: from.forwarded},
		nodes: set[swarmnet.NodeID]{}, networks: set[swarmnet.NetworkID]{},
		services: set[swarmnet.ServiceID]{}, published: set[swarmnet.ServiceID]{},
		on: map[swarmnet.NetworkID]*onNetwork{}, own: map[swarmnet.NodeID]set[swarmnet.TaskID]{},
	}}
	refs, ok := to.Since(from.Mark())
	if !ok {
		refs = everything(from.State, to)
	}
	for _, r := range refs {
		b.follow(r)
	}
	if b.cluster {
		b.to.cluster = clusterView(to)
		b.clusterChanged = !reflect.DeepEqual(from.cluster, b.to.cluster)
	}
	if b.allTasks || from.Level() != to.Level() {
		b.addTasks(to.Tasks())
	}
	if b.cluster || len(b.endpoints)+len(b.services) > 0 {
		b.addLostWithPolicy()
	}
	for id := range b.tasks {
		b.task(id)
	}
	for id := range b.endpoints {
		b.endpoint(id)
	}
	return b.step
}

// everything stands in for the journal of states that are too far apart.
func everything(states ...*state.State) []state.Ref {
	all := set[state.Ref]{{Kind: state.KindCluster}: true, {Kind: state.KindSecret}: true}
	for _, s := range states {
		for v := range s.Nodes() {
			all[state.Ref{Kind: state.KindNode, ID: string(v.ID)}] = true
		}
		for v := range s.Networks() {
			all[state.Ref{Kind: state.KindNetwork, ID: string(v.ID)}] = true
		}
		for v := range s.Services() {
			all[state.Ref{Kind: state.KindService, ID: string(v.ID)}] = true
		}
		for v := range s.Tasks() {
			all[state.Ref{Kind: state.KindTask, ID: string(v.ID)}] = true
		}
		for v := range s.Endpoints() {
			all[state.Ref{Kind: state.KindEndpoint, ID: string(v.ID)}] = true
		}
	}
	return slices.Collect(maps.Keys(all))
}

// follow notes a written object, and the tasks and endpoints whose assignments depend on it.
func (b *stepper) follow(r state.Ref) {
	switch r.Kind {
	case state.KindCluster, state.KindFloating:
		b.cluster = true
	case state.KindSecret:
		b.allTasks = true
	case state.KindNode:
		b.node(swarmnet.NodeID(r.ID))
	case state.KindNetwork:
		b.network(swarmnet.NetworkID(r.ID))
	case state.KindService:
		b.service(swarmnet.ServiceID(r.ID))
	case state.KindTask:
		id := swarmnet.TaskID(r.ID)
		b.tasks[id] = true
		if t := cmp.Or(b.to.Shared().Task(id), b.from.Shared().Task(id)); t != nil && t.Owner != "" {
			b.tasks[t.Owner] = true // see PeerEndpoint.LacksSidecar
		}
	case state.KindEndpoint:
		id := swarmnet.EndpointID(r.ID)
		was, _ := b.from.Endpoint(id)
		is, _ := b.to.Endpoint(id)
		b.endpoints[id], b.tasks[was.Task], b.tasks[is.Task] = true, true, true
	}
}

func (b *stepper) addTasks(tasks func(func(swarmnet.Task) bool)) {
	for t := range tasks {
		b.tasks[t.ID] = true
	}
}

func (b *stepper) node(id swarmnet.NodeID) {
	was, _ := b.from.Node(id)
	is, _ := b.to.Node(id)
	was.Applied = is.Applied
	if reflect.DeepEqual(&was, &is) { // an acknowledgement
		return
	}
	if !reflect.DeepEqual(redactNode(was, ""), redactNode(is, "")) {
		b.nodes[id] = true
	}
	b.cluster = b.cluster || was.RaftID != 0 || is.RaftID != 0
	b.own[id] = set[swarmnet.TaskID]{}
	b.addTasks(b.to.TasksByNode(id))
}

func (b *stepper) network(id swarmnet.NetworkID) {
	was, _ := b.from.Network(id)
	is, _ := b.to.Network(id)
	if !reflect.DeepEqual(was, is) {
		b.networks[id] = true
		b.cluster = b.cluster || was.Spec.Attachable || is.Spec.Attachable || was.Encrypted || is.Encrypted
	}
}

func (b *stepper) service(id swarmnet.ServiceID) {
	was, _ := b.from.Service(id)
	is, _ := b.to.Service(id)
	for _, v := range []*swarmnet.Service{&was, &is} {
		if owner := cmp.Or(b.from.Shared().Owner(v), b.to.Shared().Owner(v)); owner != nil {
			b.addTasks(b.to.TasksByService(owner.ID))
		}
	}
	if was.Spec.HasPolicy() != is.Spec.HasPolicy() || !maps.Equal(was.Spec.Labels, is.Spec.Labels) {
		b.addTasks(b.to.TasksByService(id))
	}
	if reflect.DeepEqual(redactService(was), redactService(is)) {
		return
	}
	b.services[id] = true
	if published(was) || published(is) {
		b.published[id] = true
	}
	for _, n := range slices.Concat(networkIDs(was.Spec.Networks), networkIDs(is.Spec.Networks)) {
		b.onNetwork(n).services = append(b.onNetwork(n).services, id)
	}
	if neededByTasks(was) || neededByTasks(is) { // the nodes of its tasks get it, whatever its networks are
		b.addTasks(b.to.TasksByService(id))
	}
	if before, after := forwardedNetworks(was), forwardedNetworks(is); !slices.Equal(before, after) {
		if !b.copied {
			b.to.forwarded, b.copied = maps.Clone(b.to.forwarded), true
		}
		count(b.to.forwarded, -1, before...)
		count(b.to.forwarded, 1, after...)
		for _, n := range slices.Concat(before, after) {
			b.networks[n] = true
		}
	}
}

// count changes counters, and drops those that reach zero.
func count[K comparable](counters map[K]int, by int, keys ...K) {
	for _, k := range keys {
		counters[k] += by
		if counters[k] == 0 {
			delete(counters, k)
		}
	}
}

func (b *stepper) task(id swarmnet.TaskID) {
	for _, s := range []*outline{b.from, b.to} {
		if t, ok := s.Task(id); ok && t.Node != "" {
			if b.own[t.Node] == nil {
				b.own[t.Node] = set[swarmnet.TaskID]{}
			}
			b.own[t.Node][id] = true
		}
	}
	for e := range b.to.EndpointsByTask(id) {
		b.endpoints[e.ID] = true
	}
}

func (b *stepper) endpoint(id swarmnet.EndpointID) {
	was, _ := b.from.Endpoint(id)
	is, _ := b.to.Endpoint(id)
	c := endpointChange{see(b.from.State, was), see(b.to.State, is)}
	if c.was.hidden != c.is.hidden || !c.was.Equal(c.is.PeerEndpoint) {
		on := b.onNetwork(max(was.Network, is.Network)) // an endpoint never changes its network
		on.endpoints = append(on.endpoints, c)
	}
}

func (b *stepper) onNetwork(id swarmnet.NetworkID) *onNetwork {
	if b.on[id] == nil {
		b.on[id] = &onNetwork{}
	}
	return b.on[id]
}

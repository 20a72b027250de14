package dispatcher

import (
	"maps"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// scope says which objects of a state are in a node's assignment set, without a copy of them. It follows steps at a
// cost that depends on the changes alone, and its result is always that of Assignments.
type scope struct {
	self     swarmnet.NodeID
	at       *outline
	encrypts bool
	networks map[swarmnet.NetworkID]int // counts the node's tasks on each
	needed   map[swarmnet.ServiceID]int // counts the node's tasks of each service that is neededByTasks
	secrets  map[swarmnet.SecretID]swarmnet.Secret
}

// newScope returns the scope of a set that Assignments has computed from a state.
func newScope(s *state.State, a swarmnet.AssignmentSet) scope {
	sc := scope{
		self: a.Self, at: newOutline(s), encrypts: a.Nodes[a.Self].Description.CanEncrypt(), secrets: a.Secrets,
		networks: map[swarmnet.NetworkID]int{}, needed: map[swarmnet.ServiceID]int{},
	}
	for id := range a.Tasks {
		sc.count(sc.task(id), 1)
	}
	return sc
}

// ownTask is a task of the node with what it brings into the set. It is zero for a task that is not in the set.
type ownTask struct {
	swarmnet.Task
	networks []swarmnet.NetworkID
	needed   []swarmnet.ServiceID
	secrets  bool
}

func (sc *scope) task(id swarmnet.TaskID) ownTask {
	t, ok := sc.at.Task(id)
	if !ok || t.Node != sc.self || !state.Assigned(t) {
		return ownTask{}
	}
	alone := swarmnet.AssignmentSet{
		Self: sc.self, Tasks: map[swarmnet.TaskID]swarmnet.Task{}, Secrets: map[swarmnet.SecretID]swarmnet.Secret{},
	}
	addTask(sc.at.State, alone, t)
	own := ownTask{Task: alone.Tasks[id], networks: networksOf(sc.at.State, t), secrets: len(alone.Secrets) > 0}
	if v, _ := sc.at.Service(t.In()); neededByTasks(v) {
		own.needed = append(own.needed, v.ID)
	}
	return own
}

func (sc *scope) count(t ownTask, by int) {
	count(sc.networks, by, t.networks...)
	count(sc.needed, by, t.needed...)
}

// isTables reports whether the scope is that of the gossip tables, which have all networks and services.
func (sc *scope) isTables() bool { return sc.self == "" }

func (sc *scope) hasNetwork(id swarmnet.NetworkID) bool {
	if sc.isTables() {
		_, ok := sc.at.Network(id)
		return ok
	}
	if sc.networks[id] == 0 && (sc.at.ingress == "" || id != sc.at.ingress && sc.at.forwarded[id] == 0) {
		return false
	}
	n, ok := sc.at.Network(id)
	return ok && (!n.Encrypted || sc.encrypts)
}

func (sc *scope) service(id swarmnet.ServiceID) (swarmnet.Service, bool) {
	v, ok := sc.at.Service(id)
	on := func(a swarmnet.NetworkAttachment) bool { return sc.hasNetwork(a.Network) }
	forwarded := sc.at.ingress != "" && published(v)
	ok = ok && (sc.isTables() || sc.needed[id] > 0 || forwarded || slices.ContainsFunc(v.Spec.Networks, on))
	return redactService(v), ok
}

func (sc *scope) node(id swarmnet.NodeID) (swarmnet.Node, bool) {
	n, ok := sc.at.Node(id)
	return redactNode(n, sc.self), ok
}

// advance takes a step, and returns the difference between the sets before and after it, without From.
func (sc *scope) advance(st *step) (d wire.Delta, changed bool) {
	self, _ := st.to.Node(sc.self)
	if st.to.ingress != sc.at.ingress || self.Description.CanEncrypt() != sc.encrypts { // most of the set may change
		was, is := Assignments(sc.at.State, sc.self), Assignments(st.to.State, sc.self)
		*sc = newScope(st.to.State, is)
		return wire.DeltaOf(was, is)
	}
	m := move{
		step: st, was: *sc, is: sc, d: wire.Delta{Set: swarmnet.EmptyAssignmentSet()},
		moved: set[swarmnet.NetworkID]{}, maybeServices: set[swarmnet.ServiceID]{},
	}
	sc.at = st.to
	m.d.Set.Revision, m.d.Set.Cluster, m.d.Set.Self = st.to.Revision(), redactCluster(st.to.cluster, self), sc.self
	m.followTasks()
	m.followNetworks()
	m.followServices()
	m.followNodes()
	d = m.d
	slices.Sort(d.RemovedNodes)
	slices.Sort(d.RemovedNetworks)
	slices.Sort(d.RemovedServices)
	slices.Sort(d.RemovedEndpoints)
	slices.Sort(d.RemovedTasks)
	return d, st.clusterChanged || size(d) > 0
}

// size returns the number of objects that a delta names.
func size(d wire.Delta) int {
	a := d.Set
	return len(a.Nodes) + len(a.Networks) + len(a.Services) + len(a.Endpoints) + len(a.Tasks) + len(a.Secrets) +
		len(d.RemovedNodes) + len(d.RemovedNetworks) + len(d.RemovedServices) + len(d.RemovedEndpoints) +
		len(d.RemovedTasks) + len(d.RemovedSecrets)
}

// move is a scope on its way through a step. was shares its counters with is until they change.
type move struct {
	*step
	was scope
	is  *scope
	d   wire.Delta

	moved set[swarmnet.NetworkID] // the networks that have entered the set or left it
	// These may have changed, entered the set or left it.
	maybeNetworks []swarmnet.NetworkID
	maybeServices set[swarmnet.ServiceID]
}

// put records an object in a delta, by whether the set had it and has it.
func put[K comparable, V any](in map[K]V, removed *[]K, id K, v V, had, has, changed bool) {
	switch {
	case has && (!had || changed):
		in[id] = v
	case had && !has:
		*removed = append(*removed, id)
	}
}

func (m *move) followTasks() {
	secrets, copied := false, false
	for id := range m.own[m.is.self] {
		was, is := m.was.task(id), m.is.task(id)
		changed := !reflect.DeepEqual(&was.Task, &is.Task)
		put(m.d.Set.Tasks, &m.d.RemovedTasks, id, is.Task, was.ID != "", is.ID != "", changed)
		secrets = secrets || was.secrets || is.secrets
		for _, v := range slices.Concat(was.needed, is.needed) {
			m.maybeServices[v] = true
		}
		if slices.Equal(was.networks, is.networks) && slices.Equal(was.needed, is.needed) {
			continue
		}
		if !copied {
			m.was.networks, m.was.needed, copied = maps.Clone(m.was.networks), maps.Clone(m.was.needed), true
		}
		m.is.count(was, -1)
		m.is.count(is, 1)
		m.maybeNetworks = append(append(m.maybeNetworks, was.networks...), is.networks...)
	}
	if !secrets {
		return
	}
	all := swarmnet.EmptyAssignmentSet()
	all.Self = m.is.self
	for t := range m.to.AssignedTasks(m.is.self) {
		addSecrets(m.to.State, all, m.to.Expanded(t))
	}
	d, _ := wire.DeltaOf(swarmnet.AssignmentSet{Secrets: m.is.secrets}, swarmnet.AssignmentSet{Secrets: all.Secrets})
	m.d.Set.Secrets, m.d.RemovedSecrets, m.is.secrets = d.Set.Secrets, d.RemovedSecrets, all.Secrets
}

func (m *move) followNetworks() {
	for _, id := range slices.AppendSeq(m.maybeNetworks, maps.Keys(m.networks)) {
		had, has := m.was.hasNetwork(id), m.is.hasNetwork(id)
		if m.moved[id] || !had && !has {
			continue
		}
		was, _ := m.was.at.Network(id)
		is, _ := m.to.Network(id)
		put(m.d.Set.Networks, &m.d.RemovedNetworks, id, is, had, has, m.networks[id] && !reflect.DeepEqual(was, is))
		if had != has {
			m.moved[id] = true
			m.followMoved(id, has)
		}
	}
	for id, on := range m.on {
		if m.moved[id] || m.is.hasNetwork(id) {
			for _, v := range on.services {
				m.maybeServices[v] = true
			}
		}
		if !m.moved[id] && m.is.hasNetwork(id) {
			for i := range on.endpoints {
				m.endpoint(&on.endpoints[i])
			}
		}
	}
}

// followMoved adds or removes all that is on a network.
func (m *move) followMoved(id swarmnet.NetworkID, entered bool) {
	s := m.was.at.State
	if entered {
		s = m.to.State
	}
	for v := range s.ServicesByNetwork(id) {
		m.maybeServices[v.ID] = true
	}
	for e := range s.EndpointsByNetwork(id) {
		if entered {
			m.endpoint(&endpointChange{is: see(s, e)})
		} else {
			m.endpoint(&endpointChange{was: see(s, e)})
		}
	}
}

func (m *move) endpoint(c *endpointChange) {
	had, has := c.was.seenBy(m.is.self), c.is.seenBy(m.is.self)
	changed := had && has && !c.was.Equal(c.is.PeerEndpoint)
	put(m.d.Set.Endpoints, &m.d.RemovedEndpoints, max(c.was.ID, c.is.ID), c.is.PeerEndpoint, had, has, changed)
}

func (m *move) followServices() {
	maps.Copy(m.maybeServices, m.published)
	if m.is.isTables() {
		maps.Copy(m.maybeServices, m.services)
	}
	for id := range m.maybeServices {
		_, had := m.was.service(id)
		v, has := m.is.service(id)
		put(m.d.Set.Services, &m.d.RemovedServices, id, v, had, has, m.services[id])
	}
}

func (m *move) followNodes() {
	for id := range m.nodes {
		m.followNode(id)
	}
	if self := m.is.self; m.own[self] != nil && !m.nodes[self] { // a node sees more of itself than of others
		m.followNode(self)
	}
}

func (m *move) followNode(id swarmnet.NodeID) {
	was, had := m.was.node(id)
	is, has := m.is.node(id)
	put(m.d.Set.Nodes, &m.d.RemovedNodes, id, is, had, has, m.nodes[id] || was.RootStage != is.RootStage)
}

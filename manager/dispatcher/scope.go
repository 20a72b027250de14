package dispatcher

import (
	"maps"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// scope says which objects of a state are in a node's assignment set, without a copy of them. It applies state deltas
// at a cost that depends on the changes alone, and its result is always that of Assignments.
type scope struct {
	self               model.NodeID
	view               *sharedView
	canEncrypt         bool
	taskCountByNetwork map[model.NetworkID]int // of the node's own tasks
	taskCountByService map[model.ServiceID]int // the same, only for services with isNeededByTasks
	secrets            map[model.SecretID]model.Secret
}

// newScope returns the scope of a set that Assignments has computed from a state.
func newScope(s *state.State, a model.AssignmentSet) scope {
	sc := scope{
		self: a.Self, view: newSharedView(s), canEncrypt: a.Nodes[a.Self].Description.CanEncrypt(), secrets: a.Secrets,
		taskCountByNetwork: map[model.NetworkID]int{}, taskCountByService: map[model.ServiceID]int{},
	}
	for id := range a.Tasks {
		sc.countTask(sc.task(id), 1)
	}
	return sc
}

// assignedTask is a task of the node with what it brings into the set. It is zero for a task that is not in the set.
type assignedTask struct {
	model.Task
	networks   []model.NetworkID
	services   []model.ServiceID
	hasSecrets bool
}

// task returns a task as the node gets it.
func (sc *scope) task(id model.TaskID) assignedTask {
	t, ok := sc.view.Task(id)
	if !ok || t.Node != sc.self || !state.Assigned(t) {
		return assignedTask{}
	}
	// addTask writes into a set, so an empty one takes the task and its secrets.
	scratch := model.AssignmentSet{
		Self: sc.self, Tasks: map[model.TaskID]model.Task{}, Secrets: map[model.SecretID]model.Secret{},
	}
	addTask(sc.view.State, scratch, t)
	out := assignedTask{Task: scratch.Tasks[id], networks: networksOf(sc.view.State, t), hasSecrets: len(scratch.Secrets) > 0}
	// A node gets some services, such as those with a policy, whenever it has one of their tasks, even without a common
	// network. t.In() returns the service that the task serves. For a standalone sandbox, that is the service it has
	// joined.
	if v, _ := sc.view.Service(t.In()); isNeededByTasks(v) {
		out.services = append(out.services, v.ID)
	}
	return out
}

func (sc *scope) countTask(t assignedTask, amount int) {
	addCounts(sc.taskCountByNetwork, amount, t.networks...)
	addCounts(sc.taskCountByService, amount, t.services...)
}

// isGossipTables reports whether the scope is that of the gossip tables, which have all networks and services.
func (sc *scope) isGossipTables() bool { return sc.self == "" }

func (sc *scope) hasNetwork(id model.NetworkID) bool {
	if sc.isGossipTables() {
		_, ok := sc.view.Network(id)
		return ok
	}
	hasOwnTasks := sc.taskCountByNetwork[id] != 0
	// Every node forwards the ports of the routing mesh. So it needs the ingress network, and those of all services with
	// such a port.
	hasMesh := sc.view.ingress != ""
	isOnMesh := id == sc.view.ingress || sc.view.meshServiceCount[id] != 0
	needed := hasOwnTasks || (hasMesh && isOnMesh)
	if !needed {
		return false
	}
	n, ok := sc.view.Network(id)
	return ok && (!n.Encrypted || sc.canEncrypt)
}

// service returns a service as the node gets it, and whether it is in the set.
func (sc *scope) service(id model.ServiceID) (model.Service, bool) {
	v, ok := sc.view.Service(id)
	isInScope := func(a model.NetworkAttachment) bool { return sc.hasNetwork(a.Network) }
	isOnMesh := sc.view.ingress != "" && v.OnMesh()
	needed := sc.isGossipTables() || sc.taskCountByService[id] > 0 || isOnMesh ||
		slices.ContainsFunc(v.Spec.Networks, isInScope)
	return redactService(v), ok && needed
}

func (sc *scope) node(id model.NodeID) (model.Node, bool) {
	n, ok := sc.view.Node(id)
	return peerNode(sc.view.State, n, sc.self), ok
}

// advance moves the scope to the new state of delta. It returns the difference between the node's sets before and
// after. The caller fills in its field From.
func (sc *scope) advance(delta *stateDelta) (d wire.Delta, changed bool) {
	self, _ := delta.to.Node(sc.self)
	// Another ingress network, or the ability to encrypt, may add or remove most networks. Both sets are then computed in
	// full.
	mostMayChange := delta.to.ingress != sc.view.ingress || self.Description.CanEncrypt() != sc.canEncrypt
	if mostMayChange {
		before, after := Assignments(sc.view.State, sc.self), Assignments(delta.to.State, sc.self)
		*sc = newScope(delta.to.State, after)
		return wire.DeltaOf(before, after)
	}
	// oldScope is a copy of the scope as it was. updatedScope is sc itself, which the lines below change.
	u := scopeUpdate{
		stateDelta: delta, oldScope: *sc, updatedScope: sc, out: wire.Delta{Set: model.EmptyAssignmentSet()},
		enteredOrLeft: set[model.NetworkID]{}, servicesToCheck: set[model.ServiceID]{},
	}
	sc.view = delta.to
	u.out.Set.Revision, u.out.Set.Self = delta.to.Revision(), sc.self
	u.out.Set.Cluster = delta.to.cluster
	u.diffTasks()
	u.diffNetworks()
	u.diffServices()
	u.diffNodes()
	d = u.out
	slices.Sort(d.RemovedNodes)
	slices.Sort(d.RemovedNetworks)
	slices.Sort(d.RemovedServices)
	slices.Sort(d.RemovedEndpoints)
	slices.Sort(d.RemovedTasks)
	return d, delta.clusterChanged || objectCount(d) > 0
}

// objectCount returns the number of objects that a delta names.
func objectCount(d wire.Delta) int {
	a := d.Set
	return len(a.Nodes) + len(a.Networks) + len(a.Services) + len(a.Endpoints) + len(a.Tasks) + len(a.Secrets) +
		len(d.RemovedNodes) + len(d.RemovedNetworks) + len(d.RemovedServices) + len(d.RemovedEndpoints) +
		len(d.RemovedTasks) + len(d.RemovedSecrets)
}

// scopeUpdate holds the work of one call of scope.advance. The embedded stateDelta is the same for all nodes. It
// supplies the new state (to), and the changes in it: tasksByNode, byNetwork and the fields named changed…. oldScope
// shares its counters with updatedScope until they change.
type scopeUpdate struct {
	*stateDelta
	oldScope     scope
	updatedScope *scope
	out          wire.Delta

	enteredOrLeft set[model.NetworkID] // the networks that have entered the set or left it
	// These may have changed, entered the set or left it.
	networksToCheck []model.NetworkID
	servicesToCheck set[model.ServiceID]
}

// recordChange adds an object to updated if it has entered the set or changed in it, and to removed if it has left. had
// and has say whether the old and the new set contain it.
func recordChange[K comparable, V any](updated map[K]V, removed *[]K, id K, v V, had, has, changed bool) {
	switch {
	case has && (!had || changed):
		updated[id] = v
	case had && !has:
		*removed = append(*removed, id)
	}
}

// diffTasks records the changes of the node's own tasks, and updates the counts of what they need.
func (u *scopeUpdate) diffTasks() {
	secretsMayDiffer, countsCloned := false, false
	for id := range u.tasksByNode[u.updatedScope.self] {
		before, after := u.oldScope.task(id), u.updatedScope.task(id)
		changed := !reflect.DeepEqual(&before.Task, &after.Task)
		recordChange(u.out.Set.Tasks, &u.out.RemovedTasks, id, after.Task, before.ID != "", after.ID != "", changed)
		secretsMayDiffer = secretsMayDiffer || before.hasSecrets || after.hasSecrets
		for _, v := range slices.Concat(before.services, after.services) {
			u.servicesToCheck[v] = true
		}
		if slices.Equal(before.networks, after.networks) && slices.Equal(before.services, after.services) {
			continue
		}
		if !countsCloned {
			u.oldScope.taskCountByNetwork = maps.Clone(u.oldScope.taskCountByNetwork)
			u.oldScope.taskCountByService = maps.Clone(u.oldScope.taskCountByService)
			countsCloned = true
		}
		u.updatedScope.countTask(before, -1)
		u.updatedScope.countTask(after, 1)
		u.networksToCheck = append(append(u.networksToCheck, before.networks...), after.networks...)
	}
	if secretsMayDiffer {
		u.diffSecrets()
	}
}

// diffSecrets computes the secrets of all the node's tasks again, and compares them with those that it has.
func (u *scopeUpdate) diffSecrets() {
	all := model.EmptyAssignmentSet()
	all.Self = u.updatedScope.self
	for t := range u.to.AssignedTasks(u.updatedScope.self) {
		addSecrets(u.to.State, all, u.to.Expanded(t)) // Expanded fills in the templates of the task's spec
	}
	sent := model.AssignmentSet{Secrets: u.updatedScope.secrets}
	d, _ := wire.DeltaOf(sent, model.AssignmentSet{Secrets: all.Secrets})
	u.out.Set.Secrets, u.out.RemovedSecrets = d.Set.Secrets, d.RemovedSecrets
	u.updatedScope.secrets = all.Secrets
}

// diffNetworks records the networks that have changed, entered the set or left it, and then the changes on them.
func (u *scopeUpdate) diffNetworks() {
	for _, id := range slices.AppendSeq(u.networksToCheck, maps.Keys(u.changedNetworks)) {
		had, has := u.oldScope.hasNetwork(id), u.updatedScope.hasNetwork(id)
		inNeitherSet := !had && !has
		if u.enteredOrLeft[id] || inNeitherSet { // the list may name a network twice
			continue
		}
		before, _ := u.oldScope.view.Network(id)
		after, _ := u.to.Network(id)
		changed := u.changedNetworks[id] && !reflect.DeepEqual(before, after)
		recordChange(u.out.Set.Networks, &u.out.RemovedNetworks, id, after, had, has, changed)
		if had != has {
			u.enteredOrLeft[id] = true
			u.diffNetworkMembers(id, has)
		}
	}
	for id, changes := range u.byNetwork {
		if u.enteredOrLeft[id] || u.updatedScope.hasNetwork(id) {
			for _, v := range changes.services {
				u.servicesToCheck[v] = true
			}
		}
		// diffNetworkMembers has handled the endpoints of the networks that have entered or left.
		if !u.enteredOrLeft[id] && u.updatedScope.hasNetwork(id) {
			for i := range changes.endpoints {
				u.diffEndpoint(&changes.endpoints[i])
			}
		}
	}
}

// diffNetworkMembers adds or removes the services and endpoints of a network that has entered or left the set.
func (u *scopeUpdate) diffNetworkMembers(id model.NetworkID, entered bool) {
	s := u.oldScope.view.State
	if entered {
		s = u.to.State
	}
	for v := range s.ServicesByNetwork(id) {
		u.servicesToCheck[v.ID] = true
	}
	for e := range s.EndpointsByNetwork(id) {
		if entered {
			u.diffEndpoint(&endpointChange{after: newEndpointView(s, e)})
		} else {
			u.diffEndpoint(&endpointChange{before: newEndpointView(s, e)})
		}
	}
}

func (u *scopeUpdate) diffEndpoint(c *endpointChange) {
	had, has := c.before.isVisibleTo(u.updatedScope.self), c.after.isVisibleTo(u.updatedScope.self)
	changed := had && has && !c.before.Equal(c.after.PeerEndpoint)
	id := max(c.before.ID, c.after.ID) // they are equal, or one is empty
	recordChange(u.out.Set.Endpoints, &u.out.RemovedEndpoints, id, c.after.PeerEndpoint, had, has, changed)
}

func (u *scopeUpdate) diffServices() {
	maps.Copy(u.servicesToCheck, u.changedMeshServices)
	if u.updatedScope.isGossipTables() {
		maps.Copy(u.servicesToCheck, u.changedServices)
	}
	for id := range u.servicesToCheck {
		_, had := u.oldScope.service(id)
		v, has := u.updatedScope.service(id)
		recordChange(u.out.Set.Services, &u.out.RemovedServices, id, v, had, has, u.changedServices[id])
	}
}

func (u *scopeUpdate) diffNodes() {
	for id := range u.changedNodes {
		u.diffNode(id)
	}
	// changedNodes covers only the fields that all nodes see, and a node sees more of itself. tasksByNode has an entry for
	// a node after any change of it, even without tasks, so it reveals those other changes.
	self := u.updatedScope.self
	mayHaveChanged := u.tasksByNode[self] != nil
	if mayHaveChanged && !u.changedNodes[self] {
		u.diffNode(self)
	}
}

func (u *scopeUpdate) diffNode(id model.NodeID) {
	before, had := u.oldScope.node(id)
	after, has := u.updatedScope.node(id)
	// Of the fields that a node gets only of itself, only RootStage changes during a session. It is the step of the root
	// certificate's rotation that the node has stored.
	changed := u.changedNodes[id] || before.RootStage != after.RootStage
	recordChange(u.out.Set.Nodes, &u.out.RemovedNodes, id, after, had, has, changed)
}

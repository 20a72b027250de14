package dispatcher

import (
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Assignments returns the part of the state that a node needs:
//   - its own tasks, including those that must stop, and their services if these have a policy;
//   - the secrets, configs and logins of its tasks that are about to start;
//   - the networks on which it has endpoints, and the ingress network;
//   - the networks of all services that are published on the routing mesh, because every node forwards to them;
//   - all services and endpoints on those networks, except for endpoints that policy.go hides;
//   - all nodes, because any of them may relay gossip.
//
// If node is empty, it returns all networks, services, endpoints and nodes: the tables that gossip spreads.
//
// A node that cannot encrypt gets no encrypted network, because an older agent would set it up without encryption.
// Of the cluster's own keys, the set has only the gossip keys.
func Assignments(s *state.State, node model.NodeID) model.AssignmentSet {
	a := model.EmptyAssignmentSet()
	a.Revision, a.Self, a.Cluster = s.Revision(), node, clusterView(s)
	for t := range s.AssignedTasks(node) {
		addTask(s, a, t)
		// In is the task's own service, or the external one that a container has joined.
		if v, _ := s.Service(t.In()); isNeededByTasks(v) {
			a.Services[v.ID] = redactService(v)
		}
		for _, n := range networksOf(s, t) {
			addNetwork(s, a, n)
		}
	}
	if node == "" {
		addAllNetworksAndServices(s, a)
	}
	ingress, hasMesh := s.IngressNetwork()
	if hasMesh {
		addNetwork(s, a, ingress.ID)
		for v := range s.Services() {
			if v.OnMesh() {
				a.Services[v.ID] = redactService(v)
				for _, n := range v.Spec.Networks {
					addNetwork(s, a, n.Network)
				}
			}
		}
	}
	for id := range a.Networks {
		for v := range s.ServicesByNetwork(id) {
			a.Services[v.ID] = redactService(v)
		}
		for e := range s.EndpointsByNetwork(id) {
			// A task on a node that is down may accept clients that its policy forbids. Other nodes then get no way to it.
			if e.Node == node || !hasOutdatedPolicy(s, e) {
				a.Endpoints[e.ID] = peerEndpoint(s, e)
			}
		}
	}
	for n := range s.Nodes() {
		a.Nodes[n.ID] = peerNode(s, n, a.Self)
	}
	return a
}

func addAllNetworksAndServices(s *state.State, a model.AssignmentSet) {
	for n := range s.Networks() {
		a.Networks[n.ID] = n
	}
	for v := range s.Services() {
		a.Services[v.ID] = redactService(v)
	}
}

func addTask(s *state.State, a model.AssignmentSet, t model.Task) {
	a.Tasks[t.ID] = s.Expanded(t) // with its placeholders replaced
	addSecrets(s, a, a.Tasks[t.ID])
}

// networksOf returns the networks that the node of a task needs for it. Some may be there twice.
func networksOf(s *state.State, t model.Task) []model.NetworkID {
	out := networkIDs(t.Networks) // its endpoints may be deleted already, but its service's names are still needed
	for e := range s.EndpointsByTask(t.ID) {
		out = append(out, e.Network)
	}
	return out
}

// isNeededByTasks reports whether the nodes of a service's tasks get it even without a network. They need it to enforce
// its policy, or to know a job, which must not run again after a boot. They also treat the tasks of a service that was
// deployed with --compose differently.
func isNeededByTasks(v model.Service) bool {
	return v.Spec.HasPolicy() || v.Spec.HasEgressPolicy() || v.Spec.Mode.IsJob() || ownlabels.AsCompose(v.Spec)
}

// addNetwork adds a network to the set, unless it is encrypted and the node cannot encrypt.
func addNetwork(s *state.State, a model.AssignmentSet, id model.NetworkID) {
	if _, exists := a.Networks[id]; exists {
		return
	}
	n, ok := s.Network(id)
	if n.Encrypted {
		self, _ := s.Node(a.Self)
		ok = self.Description.CanEncrypt()
	}
	if ok {
		a.Networks[id] = n
	}
}

// peerNode returns a node as the node reader gets it. The gossip tables, which have no reader, also say which revision a
// node without a session has applied. From that, other such nodes tell whether its tasks have their current policies.
func peerNode(s *state.State, n model.Node, reader model.NodeID) model.Node {
	out := redactNode(n, reader)
	if reader == "" && n.Status.State != model.NodeReady && !isFromBackup(s, n.Applied) {
		out.Applied = n.Applied
	}
	return out
}

// redactNode removes the fields that the node reader does not use, so that a change in them does not lead to a new set.
func redactNode(n model.Node, reader model.NodeID) model.Node {
	if n.ID != reader { // a node gets these only of itself
		n.RootStage = 0
		n.Description.CDIDevices = nil
		n.Description.Links = nil
		n.Description.Parents = nil
		n.Description.CloudAddr = netip.Addr{}
	}
	// The rest is what the node has reported to the managers, and their bookkeeping. No agent needs it.
	n.Degraded, n.Failures, n.Description.Routes = nil, nil, nil
	n.VolumesPending, n.Original, n.Paths, n.SwitchReport = false, nil, nil, model.SwitchReport{}
	n.CertSerial, n.Applied, n.SpecUpdated, n.Meta.Updated, n.Meta.UpdatedAt = "", 0, 0, 0, time.Time{}
	return n
}

// redactService removes the task spec with its environment. A node gets this only for its own tasks. RunOf stays,
// because policies know the job of `service run` by the name of its original service.
func redactService(v model.Service) model.Service {
	v.Spec.Task, v.Previous, v.Finished = model.TaskSpec{RunOf: v.Spec.Task.RunOf}, nil, nil
	v.Replaced = nil
	return v
}

// peerEndpoint returns an endpoint with what other nodes need to know of its task.
func peerEndpoint(s *state.State, e model.Endpoint) model.PeerEndpoint {
	out := model.PeerEndpoint{Endpoint: e}
	if t, ok := s.Task(e.Task); ok {
		out.TaskName, out.Slot, out.Desired, out.State = t.Name(), t.Slot, t.Desired, t.Status.State
		out.LacksSidecar = s.Shared().LacksSidecar(t.Service, t.ID)
		out.Hostname = s.Hostname(t)
		// A fenced task stops by itself when its node has lost the managers, but that node cannot report it.
		if t.Spec.OnNodeLoss() == model.NodeLossFence && s.Lost(t) {
			out.Desired = max(out.Desired, model.DesireDraining)
		}
	}
	return out
}

// clusterView returns the part of the cluster object that every agent may see.
func clusterView(s *state.State) model.ClusterView {
	c, _ := s.Cluster()
	v := model.ClusterView{
		ID: c.ID, Epoch: c.Epoch, DataPathPort: c.Spec.DataPathPort, GossipKeys: c.GossipKeys, RootCert: c.CA.RootCert,
		FeatureLevel: c.FeatureLevel, AddressRest: c.Spec.AddressRest, RootStage: c.CA.Stage,
		BareImages: c.Spec.BareImages,
	}
	if s.Encrypts() {
		v.Encryption, v.EncryptedSubnets = c.Spec.Encryption.WithDefaults(), s.EncryptedSubnets()
		v.SwitchRevision = s.SwitchRevision()
	}
	for n := range s.Nodes() {
		if n.RaftID != 0 && n.Description.APIAddr != "" {
			v.Managers = append(v.Managers, n.Description.APIAddr)
		}
	}
	slices.Sort(v.Managers)
	for a := range s.FloatingAddresses() {
		a.Spec.Labels = nil
		v.Floating = append(v.Floating, model.FloatingAddress{ID: a.ID, Spec: a.Spec, Move: a.Move, Grant: a.Grant})
	}
	for n := range s.Networks() {
		if n.Spec.Attachable && n.Allocated() {
			spec := model.NetworkSpec{Name: n.Spec.Name, Driver: n.Spec.Driver, Internal: n.Spec.Internal}
			spec.LAN = n.Spec.LAN
			v.Attachable = append(v.Attachable, model.Network{ID: n.ID, Spec: spec, Subnets: n.Subnets})
		}
	}
	return v
}

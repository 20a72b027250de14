package local

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/model"
)

// NoClusterNode is the id of a node outside any cluster.
const NoClusterNode model.NodeID = "local"

// NoCluster returns the assignment set of a node outside any cluster. It only has the node itself.
func NoCluster(hostname string) model.AssignmentSet {
	set := model.EmptyAssignmentSet()
	set.Self = NoClusterNode
	set.Nodes[NoClusterNode] = model.Node{
		ID: NoClusterNode, Index: 1, Description: model.NodeDescription{Hostname: hostname},
		Status: model.NodeStatus{State: model.NodeReady},
	}
	return set
}

// Fragment has the node's own networks and sandboxes in the form of an assignment set.
type Fragment struct {
	Networks  map[model.NetworkID]model.Network
	Tasks     map[model.TaskID]model.Task
	Endpoints map[model.EndpointID]model.PeerEndpoint
	// Stacks has the network stacks of the tasks in Tasks.
	Stacks map[model.TaskID]desired.Stack
	// OnBridge has the addresses of services' tasks on the predefined bridge.
	OnBridge map[model.TaskID][]netip.Prefix
}

// Fragment returns the state at a given time. Each sandbox that was ever started is a task with the sandbox's id.
func (s State) Fragment(now time.Time) Fragment {
	f := Fragment{
		Networks: map[model.NetworkID]model.Network{}, Tasks: map[model.TaskID]model.Task{},
		Endpoints: map[model.EndpointID]model.PeerEndpoint{}, Stacks: map[model.TaskID]desired.Stack{},
		OnBridge: s.Networks[model.PredefinedNetworkID(model.DriverBridge)].Tasks,
	}
	for id, n := range s.Networks {
		if n.Allocated() {
			f.Networks[id] = n.Network
		}
	}
	lent := map[model.TaskID]bool{}
	for _, sb := range s.Sandboxes {
		if sb.Spec.Mode == model.ModeShared && sb.Active() && !sb.Removing {
			lent[sb.Spec.SharedWith] = true
		}
	}
	for id, sb := range s.Sandboxes {
		if sb.Run == 0 && !sb.Removing {
			continue
		}
		t := task(sb, now)
		stack := desired.Stack{Mode: sb.Spec.Mode, Owner: sb.Spec.SharedWith, Interfaces: sb.Interfaces}
		stack.Adoption, stack.Unmounted = sb.Adoption, sb.Unmounted
		stack.Follows = sb.Follows
		stack.Links = sb.Spec.Links
		stack.DeviceRules = sb.Spec.DeviceRules
		stack.TmpfsOptions = sb.Spec.TmpfsOptions
		stack.Wishes, stack.Awaits = s.wishes(sb)
		if s.mapper(sb) != "" {
			t.Ports = nil // the plugins publish them, and not the fabric
		}
		if sb.Spec.Mode == model.ModeShared {
			owner := s.Sandboxes[sb.Spec.SharedWith]
			stack.OwnerUp = owner.State == model.SandboxRunning || sb.Status.State == model.TaskRunning
			stack.OwnerDown = !stack.OwnerUp && (!owner.Active() || owner.Removing)
		}
		state := t.Status.State
		if state.Terminal() && lent[id] && !sb.Removing {
			// The process has ended, but other sandboxes use its stack. So its network stays, without its names and
			// ports.
			stack.Lent = true
			t.Status.State = model.TaskRunning
		}
		f.Tasks[id], f.Stacks[id] = t, stack
		for _, ep := range sb.Endpoints {
			if state.Terminal() && !stack.Lent {
				continue
			}
			f.Endpoints[ep.ID] = model.PeerEndpoint{
				Endpoint: ep, TaskName: sb.Spec.Name, Hostname: t.Spec.Hostname, Desired: t.Desired, State: state,
			}
		}
	}
	return f
}

func task(sb Sandbox, now time.Time) model.Task {
	t := model.Task{
		ID: sb.ID, Meta: sb.Meta, ServiceName: sb.Spec.Name, Spec: sb.Spec.Task, SpecVersion: sb.Run,
		Networks: sb.Spec.Networks, Ports: sb.Ports, Status: sb.Status, Desired: model.DesireShutdown,
	}
	switch {
	case sb.Removing:
		t.Desired = model.DesireRemove
	case sb.Wanted && sb.State == model.SandboxRestarting && sb.NotBefore.After(now):
		t.Desired = model.DesireReady
	case sb.Wanted && sb.Draining:
		t.Desired = model.DesireDraining
	case sb.Wanted && sb.State != model.SandboxExited:
		t.Desired = model.DesireRunning
	}
	if sb.StopSignal != "" {
		t.Spec.StopSignal = sb.StopSignal
	}
	if sb.StopGrace >= 0 {
		t.Spec.StopGracePeriod = max(sb.StopGrace, time.Millisecond) // zero would mean the default
	}
	return t
}

// attached reports whether the sandbox is on a network according to the node. The managers already have an endpoint
// before the sandbox is connected, and still have it after it was disconnected. An interface for it in that time
// could take the name of another network's interface.
func attached(t model.Task, n model.NetworkID) bool {
	return slices.ContainsFunc(t.Networks, func(a model.NetworkAttachment) bool { return a.Network == n })
}

// Merge adds the node's own networks and sandboxes to the managers' assignments. If a managers' task represents one
// of the node's sandboxes, only its endpoints are used. The arguments are not modified, because others read them and
// compare them with the next ones.
func Merge(cluster model.AssignmentSet, f Fragment) model.AssignmentSet {
	out := cluster
	if len(f.Tasks) > 0 || hasSandbox(cluster) {
		out.Tasks = maps.Clone(cluster.Tasks)
		maps.DeleteFunc(out.Tasks, func(_ model.TaskID, t model.Task) bool { return t.Standalone() })
	}
	if len(f.Networks) > 0 {
		out.Networks = maps.Clone(cluster.Networks)
		maps.Copy(out.Networks, f.Networks)
	}
	if len(f.Tasks) == 0 && len(f.Endpoints) == 0 && len(f.OnBridge) == 0 {
		return out
	}
	for id, t := range f.Tasks {
		t.Node, t.Member = out.Self, cluster.Tasks[id].Member
		out.Tasks[id] = t
	}
	out.Endpoints = make(map[model.EndpointID]model.PeerEndpoint, len(cluster.Endpoints)+len(f.Endpoints))
	maps.Copy(out.Endpoints, cluster.Endpoints)
	for id, ep := range f.Endpoints {
		ep.Node = out.Self
		out.Endpoints[id] = ep
	}
	for id, ep := range out.Endpoints { // endpoints of sandboxes on networks of the cluster
		t, mine := f.Tasks[ep.Task]
		if !mine || ep.Node != out.Self {
			continue
		}
		if _, own := f.Endpoints[id]; own {
			continue
		}
		if !attached(t, ep.Network) {
			delete(out.Endpoints, id)
			continue
		}
		ep.Desired, ep.State, ep.TaskName = t.Desired, t.Status.State, t.ServiceName
		out.Endpoints[id] = ep
	}
	for id, addrs := range f.OnBridge {
		if t, ok := cluster.Tasks[id]; ok && NeedsBridge(cluster, t) {
			ep := bridgeEndpoint(t, out.Self, addrs)
			out.Endpoints[ep.ID] = ep
		}
	}
	routeTasks(out, f)
	return out
}

func hasSandbox(set model.AssignmentSet) bool {
	for _, t := range set.Tasks {
		if t.Standalone() {
			return true
		}
	}
	return false
}

// routeTasks selects the default route of sandboxes on networks of the cluster. For other sandboxes, this was done
// when they were created.
func routeTasks(set model.AssignmentSet, f Fragment) {
	foreign, own := map[model.TaskID][]model.Endpoint{}, map[model.TaskID][]model.Endpoint{}
	for id, ep := range set.Endpoints {
		if _, mine := f.Tasks[ep.Task]; mine && ep.Node == set.Self {
			if _, local := f.Endpoints[id]; local {
				own[ep.Task] = append(own[ep.Task], ep.Endpoint)
			} else {
				foreign[ep.Task] = append(foreign[ep.Task], ep.Endpoint)
			}
		}
	}
	for id, eps := range foreign {
		network := func(id model.NetworkID) model.Network { return set.Networks[id] }
		t := f.Tasks[id]
		for _, ep := range Routed(append(eps, own[id]...), t.Networks, RouteNeeds(t.Spec, t.Ports), network) {
			peer := set.Endpoints[ep.ID]
			peer.DefaultRoute = ep.DefaultRoute
			set.Endpoints[ep.ID] = peer
		}
	}
}

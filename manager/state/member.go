package state

import (
	"github.com/swarmnet/swarmnet/model"
)

// A sandbox that a user runs joins an external service through an endpoint on one of the service's networks. That
// endpoint then belongs to the service like the endpoint of a replica: while the sandbox runs, the service's names,
// virtual IPs and published ports route to it. The task still belongs to the user: the managers neither start nor stop
// it.

// externalService returns the external service that a sandbox requests to join.
func (x *tx) externalService(ref string) (model.Service, *Rejection) {
	name := func(v model.Service) string { return v.Spec.Name }
	v, r := find(&x.s.services, "service", ref, byAnyPrefix, seqIf(x.s.ServiceByName(ref)), name)
	switch {
	case r != nil:
		return v, reject(r.Code, "%s: make %s as an external service, or leave the label out", r.Message, ref)
	case v.Removing:
		return v, reject(FailedPrecondition, "service %s is being removed", v.Spec.Name)
	case v.Spec.Mode.OwnsTasks():
		return v, reject(FailedPrecondition, "service %s is %s: its tasks are its own, and containers join external services only", v.Spec.Name, v.Spec.Mode)
	}
	return v, nil
}

// joinService makes a sandbox a member of the service ref, if that service is on network n.
func (x *tx) joinService(t model.Task, n model.Network, ref string) (model.Task, *Rejection) {
	if ref == "" {
		return t, nil
	}
	v, r := x.externalService(ref)
	node, _ := x.s.Node(t.Node)
	switch {
	case r != nil:
		return t, r
	case x.s.ignoresPolicy(node, v.ID):
		return t, reject(FailedPrecondition, "no container of node %s can join service %s: %s",
			node.Name(), v.Spec.Name, tooOldForPolicy)
	case t.Member != "" && t.Member != v.ID:
		other, _ := x.s.Service(t.Member)
		return t, reject(FailedPrecondition, "container %s has joined service %s: it can be part of one", t.Name(), other.Spec.Name)
	case v.On(n.ID):
		t.Member = v.ID
	}
	return t, nil
}

// syncMembership updates the endpoints of a sandbox to match the service that it has joined. If the sandbox is on none
// of the service's networks, it leaves the service.
func (x *tx) syncMembership(t model.Task) {
	v, ok := x.s.Service(t.Member)
	route, joined := x.memberRouteNetwork(t, v), false
	for _, e := range x.s.endpointsOf(t.ID) {
		old := e
		e.Service, e.DefaultRoute = "", e.Network == route
		if ok && v.On(e.Network) {
			e.Service, joined = v.ID, true
		}
		if e.Service != old.Service || e.DefaultRoute != old.DefaultRoute {
			put(x, e)
		}
	}
	if t.Member != "" && !joined {
		t.Member, t.Desired = "", model.DesireRunning
		put(x, t)
	}
}

// memberRouteNetwork returns the network through which published ports reach a sandbox that has joined a service. It is
// one of the service's. The node chooses the default route in the same way.
func (x *tx) memberRouteNetwork(t model.Task, v model.Service) model.NetworkID {
	var options []model.RouteOption
	for _, a := range t.Networks {
		if n, ok := x.s.Network(a.Network); ok && v.On(n.ID) {
			options = append(options, model.RouteOption{Network: n, Priority: a.GatewayPriority})
		}
	}
	return model.DefaultRouteNetwork(options, model.RouteNeeds{})
}

// members returns the sandboxes that have joined a service.
func (s *State) members(id model.ServiceID) []model.Task {
	var out []model.Task
	for t := range s.TasksBySlot(id, 0) {
		if t.Standalone() {
			out = append(out, t)
		}
	}
	return out
}

// checkExternal refuses specs that are impossible for an external service.
func (x *tx) checkExternal(s model.ServiceSpec) *Rejection {
	if s.Mode.OwnsTasks() {
		return nil
	}
	for _, a := range s.Networks {
		if n, ok := x.s.Network(a.Network); ok && !n.Spec.Attachable {
			return reject(FailedPrecondition, "network %s is not attachable, so no container could join service %s on it: make an attachable one", n.Spec.Name, s.Name).about(n).field("attachable")
		}
	}
	if x.s.NeedsIngressEndpoint(s) {
		return reject(FailedPrecondition, "service %s publishes ports, and all its networks are internal: answers could not leave them; add a network with a gateway", s.Name)
	}
	return nil
}

func (c DrainAttachment) apply(x *tx) *Rejection {
	t, ok := x.s.Task(c.Sandbox)
	switch {
	case !ok || t.Member == "":
		return nil
	case t.Node != c.Node:
		return reject(FailedPrecondition, "container %s is on another node", t.Name())
	}
	x.result.ID = string(t.ID)
	if t.Desired < model.DesireDraining {
		t = x.withBalancingChange(t)
		t.Desired = model.DesireDraining
		put(x, t)
	}
	return nil
}

// setSandboxStatus stores a node's status report for a sandbox. A sandbox can run again after it has ended, and keeps
// its addresses meanwhile. If it has joined a service, a new run accepts connections again.
func (x *tx) setSandboxStatus(t model.Task, st model.TaskStatus) {
	old := t.Status
	if old == st {
		return
	}
	if t.Member != "" {
		pidChanged := st.PID != 0 && old.PID != 0 && st.PID != old.PID
		isNewRun := st.State < model.TaskRunning || old.State.Terminal() || pidChanged
		if isNewRun && !st.State.Terminal() {
			t.Desired = model.DesireRunning
		}
		if st.State == model.TaskRunning && (isNewRun || old.State < model.TaskRunning) {
			t = x.withBalancingChange(t)
		}
	}
	t.Status = st
	put(x, t)
}

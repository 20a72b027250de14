package state

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A service's policy restricts the clients of its tasks (HasPolicy). Its egress policy restricts their destinations.
// The node of each task enforces both.

const tooOldForPolicy = "its swarmnet is too old for the policy of the service"

// policyLevel returns the feature level that a node needs to enforce the policies of a spec, or 0 without any.
func policyLevel(spec model.ServiceSpec) uint32 {
	switch {
	case spec.HasEgressPolicy():
		return model.EgressLevel
	case spec.HasPolicy():
		return model.PolicyLevel
	}
	return 0
}

// ignoresPolicy reports whether a service has a policy that a node's agent does not know.
func (s *State) ignoresPolicy(n model.Node, id model.ServiceID) bool {
	if n.Description.FeatureLevel >= model.EgressLevel { // the highest policyLevel
		return false
	}
	v, _ := s.Service(id)
	return n.Description.FeatureLevel < policyLevel(v.Spec)
}

// mayRun reports whether a task is on its node and has not ended for good. A sandbox can always be started again.
func mayRun(t model.Task) bool {
	return t.Standalone() || t.Status.State >= model.TaskAssigned && !t.Status.State.Terminal()
}

// checkPolicy refuses a policy while the service has a task to which it would not apply.
func (x *tx) checkPolicy(id model.ServiceID, spec model.ServiceSpec) *Rejection {
	level := policyLevel(spec)
	if level == 0 {
		return nil
	}
	for t := range x.s.TasksByService(id) {
		if spec.HasEgressPolicy() && model.OnHost(t.Networks) && !t.Status.State.Terminal() {
			return reject(FailedPrecondition, "%s is still on network host, where --allow-to cannot restrict it: "+
				"change the network first", t.Name())
		}
		if n, ok := x.s.Node(t.Node); ok && mayRun(t) && n.Description.FeatureLevel < level {
			return reject(FailedPrecondition, "%s is on node %s, whose swarmnet is too old for policies: "+
				"upgrade the node, or move the task", t.Name(), n.Name()).about(n)
		}
	}
	return nil
}

// evictPolicyTasks ends the tasks whose policy a downgraded node cannot enforce. Sandboxes that have joined such a
// service lose the cluster's networks.
func (x *tx) evictPolicyTasks(n model.Node) {
	if n.Description.FeatureLevel >= model.EgressLevel { // the highest policyLevel
		return
	}
	for _, t := range slices.Collect(x.s.TasksByNode(n.ID)) {
		switch {
		case !mayRun(t) || !x.s.ignoresPolicy(n, t.In()): // unaffected; In is its service, or the one that it has joined
		case t.Standalone():
			x.detachSandbox(t, allNetworks)
		default:
			t.Status = model.TaskStatus{
				State: model.TaskOrphaned, At: x.m.At, Message: "given up: " + tooOldForPolicy,
			}
			x.endTask(t)
		}
	}
}

// ingressInPolicyIndex stands for the id of the ingress network in the byPolicy index.
const ingressInPolicyIndex = ""

// policyEntries emits the networks on which a service has a policy.
func policyEntries(v model.Service, out emitFunc) {
	if !v.Spec.HasPolicy() {
		return
	}
	for _, a := range v.Spec.Networks {
		out(byPolicy, join(a.Network, v.ID), "")
	}
	if v.Spec.PublishesIngress() || len(v.Retired) > 0 {
		out(byPolicy, join(ingressInPolicyIndex, v.ID), "")
	}
}

// policyReuseDelay returns the additional reuse delay on a network with policies. A node without a session still allows
// traffic from the address of a task that has ended. No other task may get it before that node is down.
func (s *State) policyReuseDelay(network string) time.Duration {
	if !s.hasPolicy(network) {
		return 0
	}
	// A node with a slow connection gets its ConnectGrace on top of DownAfter. LineLevel is the feature level from
	// which nodes report their round trip.
	var grace time.Duration
	if s.Level() >= model.LineLevel {
		for n := range s.Shared().Nodes() {
			grace = max(grace, n.Description.ConnectGrace())
		}
	}
	return s.cluster.v.Spec.DownAfter + grace
}

// hasPolicy reports whether a service on a network has a policy.
func (s *State) hasPolicy(network string) bool {
	if ingress, _ := s.index[byIngress].get(""); network == ingress { // that index has only this one key
		network = ingressInPolicyIndex
	}
	return s.index[byPolicy].hasPrefix(network + sep)
}

// stalePolicyUntil returns the time until which a disconnected node may go on with outdated policies for a network.
// That is the latest Status.Awaited, the deadline before which such a node is not marked as down.
func (s *State) stalePolicyUntil(network model.NetworkID) (until time.Time) {
	if s.policyReuseDelay(string(network)) == 0 { // the network has no policy
		return until
	}
	for n := range s.nodesByApplied(model.NodeDisconnected) {
		if n.Status.Awaited.After(until) {
			until = n.Status.Awaited
		}
	}
	return until
}

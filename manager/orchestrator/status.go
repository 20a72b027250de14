package orchestrator

import (
	"iter"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A service has converged if its slots are done (done.go), all connected nodes have applied it, and each of its ports is
// published on some node. A node answers for a service if it has applied it, and nothing there blocks its virtual IPs or
// published ports.

// maxProblems limits the problems in a status, because a service may have many thousand tasks.
const maxProblems = 20

const noNodeReason = "no connected node may run it: see its constraints and the nodes' availability"

// statusBuilder computes the status of a service.
type statusBuilder struct {
	model.Service
	tasks []*model.Task
	node  func(model.NodeID) *model.Node // nil if it does not exist
	view  *state.Shared                  // nil without the state
	// lostError explains what happens to a task on a node that is down.
	lostError func(t *model.Task, nodeName string) error
	// encrypted is set if the service has an encrypted network.
	encrypted bool
	out       model.ServiceStatus // the result
}

// Status returns the progress of a service towards its spec. tasks are its tasks in the order of state.TasksByService,
// and nodes all nodes of the cluster.
func Status(s model.Service, tasks []model.Task, nodes []model.Node) model.ServiceStatus {
	byID := make(map[model.NodeID]*model.Node, len(nodes))
	for i := range nodes {
		byID[nodes[i].ID] = &nodes[i]
	}
	c := &statusBuilder{Service: s, tasks: pointers(tasks), lostError: (*model.Task).LostError}
	c.node = func(id model.NodeID) *model.Node { return byID[id] }
	return c.build(slices.Values(pointers(nodes)))
}

func pointers[T any](list []T) []*T {
	out := make([]*T, len(list))
	for i := range list {
		out[i] = &list[i]
	}
	return out
}

// StatusIn is Status for a caller that has the state, and so knows the service's networks. It copies no task or node.
func StatusIn(v *state.State, s model.Service) model.ServiceStatus {
	view := v.Shared()
	c := &statusBuilder{Service: s, tasks: slices.Collect(view.TasksByService(s.ID)), node: view.Node}
	c.view = &view
	c.lostError = scheduler.AdviserIn(v).LostError
	c.encrypted = view.Encrypted(&s)
	return c.build(view.Nodes())
}

func (c *statusBuilder) build(nodes iter.Seq[*model.Node]) model.ServiceStatus {
	done := c.countTasks()
	serving := done && c.out.Running > 0 // without a running task, no node has to answer
	applied := c.countNodes(nodes, serving)
	c.out.Converged = done && (!serving || applied == c.out.Nodes && !c.hasPortOnNoNode(nodes))
	return c.out
}

func (c *statusBuilder) isNodeDown(id model.NodeID) bool {
	n := c.node(id)
	return n != nil && n.Status.State == model.NodeDown
}

func (c *statusBuilder) nodeName(id model.NodeID) string {
	if n := c.node(id); n != nil {
		return n.Name()
	}
	return ""
}

// countTasks fills in the numbers of tasks, and adds the problems of slots. It reports whether all slots are done, and
// no other task runs. A slot is done if its task has the current spec, and is ready or has succeeded.
func (c *statusBuilder) countTasks() bool {
	if c.Spec.Mode.IsJob() {
		return c.countJob()
	}
	for _, t := range c.tasks {
		if c.countsAsRunning(t) {
			c.out.Running++
		}
		if c.countsAsRunning(t) && c.isUpdated(t) {
			c.out.Updated++
		}
	}
	allocated := hasVIPsAndPorts(&c.Service)
	if !c.Spec.Mode.OwnsTasks() { // it has as many sandboxes as users run
		c.out.Updated, c.out.Desired = c.out.Running, c.out.Running
		return allocated
	}
	slots := slices.DeleteFunc(slotsOf(slices.Values(c.tasks)), func(sl *slot) bool {
		return !sl.hasCurrentTask() || c.isNodeDown(sl.node)
	})
	c.out.Desired = c.Spec.Replicas
	if c.Spec.Mode.PerNode() {
		c.out.Desired = uint32(len(slots))
	}
	var done uint32
	for _, sl := range slots {
		if !c.isSlotDone(sl) {
			continue
		}
		done++
		if !slices.ContainsFunc(sl.tasks, isUp) { // done without a running task, so its task has succeeded
			c.out.Completed++
		}
	}
	// Each done slot accounts for one running or completed task. Any further one belongs to a slot that is not done.
	allDone := done == c.out.Desired && c.out.Running+c.out.Completed == done
	paused := !c.Update.Settled() && !isUpdating(&c.Service)
	if paused && slices.ContainsFunc(slots, c.needsRollout) {
		c.addProblem(model.ServiceProblem{Reason: c.Update.Message, Failed: true})
	}
	c.addOwnerProblems() // of the service whose network namespaces a sidecar shares
	// A global service that runs nowhere has not converged. A sidecar has no nodes of its own, so its owner has that
	// problem.
	if c.Spec.Mode.PerNode() && c.out.Desired == 0 {
		if c.Spec.Task.SidecarOf() == "" {
			c.addProblem(model.ServiceProblem{Reason: noNodeReason})
		}
		return false
	}
	for _, sl := range slots {
		c.explainSlot(sl)
	}
	c.addMemberProblems() // of the stops that wait for a quorum
	return allocated && !isUpdating(&c.Service) && allDone
}

// isUpdated reports whether a task needs no replacement by a rollout.
func (c *statusBuilder) isUpdated(t *model.Task) bool {
	switch {
	case !isUpdating(&c.Service):
		return c.hasCurrentSpec(t)
	case c.Update.Rebalancing():
		return !t.Displaced
	}
	keptDespiteConstraints := !t.Spec.SameConstraints(c.Spec.Task) && !c.needsNewSpec(t)
	return isFromRollout(&c.Service, t) || keptDespiteConstraints
}

// These are the values of ServiceProblem.Failed.
const (
	asFailure = true  // something is wrong
	asWait    = false // the task or node only needs more time
)

func (c *statusBuilder) addTaskProblem(t *model.Task, reason string, cause model.Cause, failed bool) {
	c.addProblem(model.ServiceProblem{Reason: reason, Cause: cause, Failed: failed, Task: t.ID, TaskName: t.Name(),
		TaskState: t.Status.State, Node: t.Node, NodeName: c.nodeName(t.Node)})
}

func (c *statusBuilder) addProblem(p model.ServiceProblem) {
	if len(c.out.Problems) < maxProblems {
		c.out.Problems = append(c.out.Problems, p)
	}
}

// countNodes counts the connected nodes, and those that answer for the service. It returns how many have applied the
// service with its current tasks. If serving is set, it adds the nodes' problems.
func (c *statusBuilder) countNodes(nodes iter.Seq[*model.Node], serving bool) (applied uint32) {
	// newest is the last revision in which the service changed, or one of its tasks entered or left the load balancers.
	newest, hasBalancing := c.Meta.Updated, c.Spec.HasBalancing()
	for _, t := range c.tasks {
		if !t.Status.State.Terminal() {
			newest = max(newest, t.Balanced)
		}
	}
	for n := range nodes {
		if n.Status.State != model.NodeReady {
			continue
		}
		report := func(reason string, failed bool) {
			if !serving {
				return
			}
			c.addProblem(model.ServiceProblem{Reason: reason, Failed: failed, Node: n.ID, NodeName: n.Name()})
		}
		c.out.Nodes++
		hasApplied := n.Applied >= newest
		if hasApplied {
			applied++
		} else {
			problemsBefore := len(c.out.Problems)
			for _, f := range n.Failures {
				if c.dependsOnPart(n.ID, f.Part) {
					report(describeNotApplied(f), asFailure)
				}
			}
			if len(c.out.Problems) == problemsBefore {
				report("the node has not applied the service yet", asWait)
			}
		}
		answers := hasApplied
		for _, f := range n.Failures {
			if f.Part == model.PartFirewall && len(c.Spec.Ports) > 0 {
				report("another firewall is in the way of published ports: "+f.Why, asFailure)
				answers = false
			}
			if state.Crosses(&c.Service, c.encrypted, f.Part) { // the service's packets need the path that has failed
				report("the "+f.Part+" is cut off: "+f.Why, asFailure)
				answers = false
			}
		}
		if hasBalancing { // a node that balances in another way still answers
			if why := c.Spec.CannotBalance(n.Description); why != "" {
				report("the balancing is not as asked: "+why, asFailure)
			}
		}
		for _, d := range n.Degraded { // the ports that another program has taken
			if c.shouldPublish(n.ID, d) {
				report(d.Why+": it is not published there", asFailure)
				answers = answers && d.HostIP.IsLoopback() // other hosts are not affected then
			}
		}
		if answers {
			c.out.Answering++
		}
	}
	return applied
}

func describeNotApplied(f model.PartFailure) string {
	switch f.Part {
	case model.PartPorts:
		return "its published ports are not fully applied: " + f.Why
	case model.PartNetworks:
		return "networks are not fully applied: " + f.Why
	}
	return f.Part + " is not applied: " + f.Why
}

// shouldPublish reports whether the service should have a port on a node.
func (c *statusBuilder) shouldPublish(node model.NodeID, d model.DegradedPort) bool {
	onMesh := func(p model.PortSpec) bool { return p.Mode == model.PublishIngress && d.Is(p) }
	return slices.ContainsFunc(c.Ports, onMesh) || slices.ContainsFunc(c.tasks, func(t *model.Task) bool {
		return t.Node == node && t.Wanted() && slices.ContainsFunc(t.Ports, d.Is)
	})
}

// dependsOnPart reports whether the service is affected if a node cannot apply part. Published ports matter if the
// service has any, networks also if it has a task there, and a sandbox if it is one of its tasks. Clients in other
// sandboxes are not considered, because their own services report those sandboxes.
func (c *statusBuilder) dependsOnPart(node model.NodeID, part string) bool {
	switch part {
	case model.PartNetworks:
		hasTask := slices.ContainsFunc(c.tasks, func(t *model.Task) bool { return t.Node == node && t.Wanted() })
		return hasTask || len(c.Spec.Ports) > 0 || !c.Spec.Mode.OwnsTasks()
	case model.PartPorts:
		return len(c.Spec.Ports) > 0
	}
	return slices.ContainsFunc(c.tasks, func(t *model.Task) bool {
		return t.Node == node && part == sandboxPartOf(t)
	})
}

// sandboxPartOf returns the name under which a node reports the failures of a task's sandbox. That has the task's name
// with a short id.
func sandboxPartOf(t *model.Task) string {
	return model.PartSandbox(strings.TrimSuffix(t.Name(), string(t.ID)) + model.ShortID(t.ID))
}

// WaitingSlots returns the problem of each slot of the cluster that waits for its node, up to a limit for each service.
func WaitingSlots(s *state.State) (out []model.ServiceProblem) {
	for v := range s.Services() {
		out = append(out, StatusIn(s, v).Problems...)
	}
	return slices.DeleteFunc(out, func(p model.ServiceProblem) bool { return !p.Cause.SlotWaits() })
}

// Waiting returns the messages of WaitingSlots.
func Waiting(s *state.State) (messages []string) {
	for _, p := range WaitingSlots(s) {
		messages = append(messages, p.Reason)
	}
	return messages
}

package state

import (
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A session connects a node's agent to a manager. Four fields of a Node matter for it:
//   - Epoch counts the starts of the agent. Commands from an earlier epoch are ignored.
//   - Status.Awaited is a deadline. A disconnected node is not marked as down before it. After a restore, it also ends
//     the wait for a node that is down.
//   - VolumesPending is set while the managers wait for the node's complete list of volumes.
//   - Original is set while the node may be a clone: another machine with a copy of the node's identity.

func (c OpenSession) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r != nil {
		return r
	}
	before := n
	if x.s.Level() >= model.VolumeLevel {
		n.Original = originalMachine(n, c.Description)
		// A list that was awaited before is still awaited, even if the node has no volumes any more. A clone's list is never
		// awaited, because ReportVolumes ignores it.
		stillPending := n.VolumesPending && c.Description.FeatureLevel >= model.VolumeLevel
		n.VolumesPending = (c.HasVolumes || stillPending) && n.Original == nil
	}
	n.Description = c.Description
	// Clear the status, but keep an announced stop until the agent has started again.
	if c.NewEpoch || n.Status.Stopping == model.StopsNothing {
		n.Status = model.NodeStatus{}
	}
	// While the list of volumes is still missing, the deadline stays. This matters after a restore from a backup, when the
	// managers wait for the list of each node.
	if before.VolumesPending && n.VolumesPending {
		n.Status.Awaited = before.Status.Awaited
	}
	n.Status.State, n.Status.Since, n.Status.Manager, n.Status.Message = model.NodeReady, x.m.At, c.Manager, ""
	if c.NewEpoch {
		n.Epoch++
		n.Applied = 0                     // the agent may have started with an older assignment set
		n.Degraded, n.Failures = nil, nil // the agent reports these again after a start
		n.SwitchReport = model.SwitchReport{}
	}
	put(x, n)
	if before.Epoch == 0 { // its first session: the host may have been in the cluster under other ids
		for _, former := range c.Former {
			x.inheritFromFormerNode(n, former)
		}
	}
	if n.Original != nil {
		x.stopStartsOnClone(n)
	}
	// The node may have come back with an older version, or unable to encrypt. Each of these four calls ends only the
	// tasks that it can no longer run.
	x.rejectTooNewTasks(n)
	x.orphanEncryptedTasks(n)
	x.evictPolicyTasks(n)
	x.orphanTasksOnNewerNetworks(n)
	x.updateGrants() // decides again which node gets each routed floating IP
	x.result.Epoch = n.Epoch
	return nil
}

// rejectTooNewTasks ends the tasks that a downgraded node would start without some of their settings. Tasks that
// already run keep their settings, and are left alone.
func (x *tx) rejectTooNewTasks(n model.Node) {
	if x.s.Level() < model.ConfinementLevel || n.Description.FeatureLevel >= x.s.Level() {
		return
	}
	for _, t := range slices.Collect(x.s.TasksByNode(n.ID)) {
		notStarted := t.Status.State >= model.TaskAssigned && t.Status.State < model.TaskRunning
		if notStarted && !t.Standalone() && n.Description.FeatureLevel < t.AgentLevel() {
			t.Status = model.TaskStatus{
				State: model.TaskRejected, At: x.m.At, Message: "cannot be started",
				Err: "node " + n.Name() + ": " + tooOldForTask,
			}
			x.endTask(t)
		}
	}
}

func (c Acknowledge) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r != nil {
		return r
	}
	if n.Status.State != model.NodeReady || n.Epoch != c.Epoch || c.Revision <= n.Applied {
		return nil
	}
	if c.Revision > x.s.revision {
		return reject(InvalidArgument, "node %s cannot have revision %d in force: this is %d", n.Name(), c.Revision, x.s.revision)
	}
	n.Applied = c.Revision
	putAsIs(x, n) // bookkeeping, so the node keeps its Meta
	return nil
}

func (c CloseSession) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r != nil {
		return r
	}
	if n.Status.State != model.NodeReady || n.Status.Manager != c.Manager || n.Epoch != c.Epoch {
		return nil
	}
	n.Status.State, n.Status.Since, n.Status.Manager = model.NodeDisconnected, x.m.At, ""
	n.Status.Message = absenceMessage(n, "its session with the managers ended")
	put(x, n)
	return nil
}

// absenceMessage returns the status message for a node without a session: the stop that it has announced, or else
// fallback.
func absenceMessage(n model.Node, fallback string) string {
	return [...]string{fallback, "its daemon was stopped", "its host was shut down"}[n.Status.Stopping] // by Stops… value
}

func (c AnnounceStop) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	switch {
	case r != nil:
		return r
	case c.Epoch != n.Epoch || n.Status.Stopping == model.StopsHost:
		return nil
	case c.Host && n.VolumesPending: // Awaited stays, because the list of volumes is still missing
		n.Status.Stopping = model.StopsHost
	case c.Host:
		n.Status.Stopping, n.Status.Awaited = model.StopsHost, time.Time{}
	default:
		n.Status.Stopping, n.Status.Awaited = model.StopsDaemon, x.m.At.Add(model.DaemonStopWait)
	}
	put(x, n)
	return nil
}

func (c AwaitNode) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r == nil && n.Status.State == model.NodeDisconnected {
		n.Status.Awaited = x.m.At.Add(model.MassLossWait)
		n.Status.Message = "lost together with most nodes, so the managers wait for it"
		put(x, n)
	}
	return r
}

// maxDegraded bounds the number of ports that a node may report. It is the number of TCP ports.
const maxDegraded = 1 << 16

// maxFailures bounds the number of failures that a node may report. The agent bounds the size of each.
const maxFailures = 64

// Repeats reports whether the node's record already has the content of this report.
func (c ReportPorts) Repeats(n model.Node) bool {
	return slices.Equal(n.Degraded, c.Ports) && slices.Equal(n.Failures, c.Failures) && slices.Equal(n.Paths, c.Paths) &&
		n.SwitchReport.Equal(c.Switch)
}

func (c ReportPorts) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	switch {
	case r != nil:
		return r
	case len(c.Ports) > maxDegraded:
		return reject(InvalidArgument, "node %s reports %d ports: it has not got as many", n.Name(), len(c.Ports))
	case len(c.Failures) > maxFailures:
		return reject(InvalidArgument, "node %s reports %d failures: %d are the most", n.Name(), len(c.Failures), maxFailures)
	case c.Epoch != n.Epoch || c.Repeats(n):
		return nil // from an earlier start of the agent, or unchanged
	}
	n.Degraded, n.Failures, n.Paths, n.SwitchReport = c.Ports, c.Failures, c.Paths, c.Switch
	put(x, n)
	return nil
}

func (c MarkNodeDown) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r != nil {
		return r
	}
	if n.Status.State != model.NodeDisconnected || !n.Status.Since.Equal(c.Since) {
		return reject(FailedPrecondition, "node %s was heard of meanwhile", n.Name())
	}
	n.Status = model.NodeStatus{
		State: model.NodeDown, Since: x.m.At, Stopping: n.Status.Stopping,
		Message: absenceMessage(n, "not heard of for too long"),
	}
	put(x, n)
	x.setFloatingReports(n, nil)
	if x.s.Level() < model.SlotLevel { // from that level on, the planners decide for each task: see GiveUpTask
		x.orphanTasksOf(n, "its node is down")
	}
	return nil
}

// Lost reports whether a task may still run, but its node is down.
func (s *State) Lost(t model.Task) bool { return s.Shared().Lost(&t) }

// NodeDown reports whether a node exists and is down.
func (s *State) NodeDown(id model.NodeID) bool {
	n, ok := s.nodes.get(string(id))
	return ok && n.v.Status.State == model.NodeDown
}

func (c GiveUpTask) apply(x *tx) *Rejection {
	t, r := x.task(c.Task)
	if r != nil {
		return r
	}
	n, _ := x.s.Node(t.Node)
	sameAbsence := n.Status.Since.Equal(c.Since) || x.isPlansOwnWrite(n.Meta) // the same plan may have marked it as down
	if t.Standalone() || !x.s.Lost(t) || !sameAbsence {
		return reject(FailedPrecondition, "task %s was heard of meanwhile", t.Name())
	}
	x.orphanTask(t, "its node is down")
	return nil
}

// orphanTask gives a task up: it ends the task as orphaned, without a report from its node.
func (x *tx) orphanTask(t model.Task, why string) {
	t.Status = model.TaskStatus{State: model.TaskOrphaned, At: x.m.At, Message: "given up: " + why}
	x.recordDataNode(t)
	x.endTask(t)
}

// orphanTasksOf ends the tasks of a node that is down or removed. It leaves standalone sandboxes and their addresses
// alone, because they may still run and cannot move to another node. RemoveNode detaches those itself.
func (x *tx) orphanTasksOf(n model.Node, why string) {
	var tasks []model.Task
	for t := range x.s.TasksByNode(n.ID) {
		if !t.Status.State.Terminal() && !t.Standalone() {
			tasks = append(tasks, t)
		}
	}
	for _, t := range tasks {
		x.orphanTask(t, why)
	}
}

func (c AllocateNodeIngress) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r != nil {
		return r
	}
	id, _ := x.s.index[byIngress].get("") // the index has this one key
	it, ok := x.s.networks.get(id)
	if !ok {
		return reject(FailedPrecondition, "there is no ingress network")
	}
	if r := x.checkAddrs(it.v, c.Addrs, holderNode+string(n.ID)); r != nil {
		return r
	}
	n.Ingress = c.Addrs
	put(x, n)
	return nil
}

// checkAddrs checks the addresses of one interface: at most one for each family, each with the prefix length of its
// subnet.
func (x *tx) checkAddrs(n model.Network, addrs []netip.Prefix, holder string) *Rejection {
	for i, p := range addrs {
		a := p.Addr()
		if r := x.checkAddr(n, a, holder); r != nil {
			return r
		}
		if sub, _ := x.s.subnetOf(string(n.ID), a); sub.Prefix.Bits() != p.Bits() {
			return reject(InvalidArgument, "address %s does not have the prefix length of its subnet %s", p, sub.Prefix)
		}
		for _, q := range addrs[:i] {
			if q.Addr().Is6() == a.Is6() {
				return reject(InvalidArgument, "%s and %s are two addresses of one family on network %s", q.Addr(), a, n.Spec.Name)
			}
		}
	}
	return nil
}

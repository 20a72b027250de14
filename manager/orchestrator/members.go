package orchestrator

import (
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// If the slots of a service can be told apart from outside, its replicas are treated as the members of a quorum. This
// file finds the members that are out (unavailable), and budget.go decides what that means for planned work.
//
// A slot's current tasks are those that have not been told to stop. Unlike wanted tasks, they may have ended by
// themselves. A slot has two during a replacement.

// HasIdentities reports whether the slots of a service can be told apart from outside.
func HasIdentities(s model.ServiceSpec) bool {
	namesSlot := func(text string) bool { return strings.Contains(text, ".Task.Slot") }
	return s.KeepAddresses || namesSlot(s.Task.Hostname) || slices.ContainsFunc(s.Task.Env, namesSlot)
}

// memberSidecars returns those sidecars of a service that are members of a quorum. A sidecar may be the real member,
// like a database behind a VPN container. If the owner has the data, its sidecars are only helpers.
func memberSidecars(view state.Shared, owner *model.Service) []*model.Service {
	if owner == nil || owner.Spec.Task.HasData() {
		return nil
	}
	return slices.DeleteFunc(view.Sidecars(owner), func(v *model.Service) bool {
		usesOwnersIdentity := HasIdentities(owner.Spec) && v.Spec.Task.HasData()
		isMember := HasIdentities(v.Spec) || usesOwnersIdentity
		return !isMember
	})
}

// members examines the slots of one service.
type members struct {
	view      state.Shared
	service   *model.Service
	sidecars  []*model.Service // see memberSidecars
	hasPassed func(time.Time) bool
}

// membersOf returns nil if the replicas of a service are interchangeable. hasPassed reports whether a time has passed.
func membersOf(view state.Shared, v *model.Service, hasPassed func(time.Time) bool) *members {
	if v.Spec.Mode != model.Replicated || v.Spec.Replicas < 2 || v.Removing {
		return nil
	}
	sidecars := memberSidecars(view, v)
	isSelf := func(o *model.Service) bool { return o.ID == v.ID }
	isMemberSidecar := slices.ContainsFunc(memberSidecars(view, view.Owner(v)), isSelf)
	if !HasIdentities(v.Spec) && len(sidecars) == 0 && !isMemberSidecar {
		return nil
	}
	return &members{view: view, service: v, sidecars: sidecars, hasPassed: hasPassed}
}

// outage is a member that is out.
type outage struct {
	slot uint32
	why  string // continues a sentence that begins with the slot's name
	// allowsDrain is set if a drain may stop another member in spite of this outage. An update still waits.
	allowsDrain bool
}

// whyStarting is the reason of an outage that is part of every replacement.
const whyStarting = "is starting"

// outages returns the members that are out.
func (m *members) outages() (out []outage) {
	filled := map[uint32]bool{}
	for _, sl := range slotsOf(m.view.TasksByService(m.service.ID)) {
		if !sl.hasCurrentTask() {
			continue
		}
		filled[sl.number] = true
		if o := m.outageOf(sl); o.why != "" {
			o.slot = sl.number
			out = append(out, o)
		}
	}
	for number := uint32(1); len(filled) < int(m.service.Spec.Replicas); number++ {
		if !filled[number] {
			filled[number] = true
			out = append(out, m.outageOfEmpty(number))
		}
	}
	return out
}

// outageOfEmpty describes a slot without a current task. It counts as starting, unless the node with its data is
// unavailable.
func (m *members) outageOfEmpty(number uint32) outage {
	if o := m.outageOfDataNode(number); o.why != "" {
		return o
	}
	return outage{slot: number, why: whyStarting}
}

// outageOf returns a zero outage if one of a slot's tasks is available, and otherwise that of its newest task.
func (m *members) outageOf(sl *slot) (o outage) {
	for _, t := range sl.currentTasks() {
		if t.Status.State == model.TaskRunning {
			o = m.outageOfRunning(sl, t)
		} else {
			o = m.outageOfNotRunning(sl, t)
		}
		if o.why == "" {
			break
		}
	}
	return o
}

func (m *members) outageOfRunning(sl *slot, t *model.Task) outage {
	if o := m.knownFault(t); o.why != "" {
		return o
	}
	n := m.view.Node(t.Node)
	cfg := updateConfig(m.service)
	runningSince := t.BalancedAt // it entered the load balancers when it began to run
	switch {
	case n.Status.State != model.NodeReady:
		return outage{why: "is on node " + n.Name() + ", which does not answer"}
	case followsFailure(sl, t) && !m.hasPassed(runningSince.Add(cfg.Monitor)): // a crash loop runs between its crashes
		return outage{why: "has just restarted after a failure"}
	case isUpdating(m.service) && isFromRollout(m.service, t) && !m.hasPassed(runningSince.Add(cfg.Delay)):
		// A new task counts as starting during the update delay. A drain ignores that delay.
		return outage{why: whyStarting, allowsDrain: true}
	}
	return outage{}
}

// knownFault returns the outage of a running task that is known to be of no use to its peers, or a zero outage.
func (m *members) knownFault(t *model.Task) outage {
	n := m.view.Node(t.Node)
	switch {
	case n == nil, n.Status.State == model.NodeDown, n.Status.Stopping == model.StopsHost:
		return m.outageOfHost(t.Node)
	case isUnhealthy(t):
		return outage{why: "is unhealthy"}
	case hasExitedAndLingers(t), t.Status.Unkillable(): // its state is still Running, but its process no longer works
		return outage{why: "has ended"}
	case m.view.CutOff(n, m.service): // the node cannot reach most other nodes
		return outage{why: "is on node " + n.Name() + ", which is cut off"}
	}
	for _, v := range m.sidecars {
		works := func(o *model.Task) bool { return o.Service == v.ID && isUp(o) && !isUnhealthy(o) }
		if !slices.ContainsFunc(slices.Collect(m.view.TasksByOwner(t.ID)), works) {
			return outage{why: "lacks its sidecar " + v.Spec.Name}
		}
	}
	return outage{}
}

// isHealthy reports whether a task runs without a known fault of any kind, so that its stop would cost its peers a
// member. A failed health check (isUnhealthy) is only one such fault.
func (m *members) isHealthy(t *model.Task) bool { return isUp(t) && m.knownFault(t).why == "" }

// isUp reports whether a task runs, and should keep running.
func isUp(t *model.Task) bool { return t.Wanted() && t.Status.State == model.TaskRunning }

// outageOfNotRunning describes a current task that has ended, or has yet to run.
func (m *members) outageOfNotRunning(sl *slot, t *model.Task) outage {
	for _, other := range sl.tasks {
		// A task is lost while its node is down. The slot waits for it if it is t itself, or if it allows no successor
		// beside it.
		isAwaited := other == t || other.OnNodeLoss() != model.NodeLossReplace
		if m.view.Lost(other) && isAwaited {
			return m.outageOfHost(other.Node)
		}
	}
	// A task that exits with 0 is no outage, unless a port, a health check or data shows that it was meant to stay.
	hasDoneItsWork := t.Status.State == model.TaskComplete && !release.IsServer(m.service, t) && !t.Spec.HasData()
	switch {
	case hasDoneItsWork:
		return outage{}
	case t.Status.State.Terminal():
		if other := m.outageOfHost(t.Node); other.why != "" {
			return other
		}
		return outage{why: "has ended"}
	case isStuckBeforeStart(t):
		return m.outageOfStuck(t)
	case isUnhealthy(t):
		return outage{why: "is unhealthy"}
	case followsFailure(sl, t):
		return outage{why: "has failed"}
	}
	return outage{why: whyStarting}
}

func (m *members) outageOfStuck(t *model.Task) outage {
	if o := m.outageOfDataNode(t.Slot); o.why != "" {
		return o
	}
	why := t.Status.Why()
	if why.Code == model.CauseNoNode || why.Code == model.CauseOwner { // no node suits it or its owner
		return outage{why: "has no node", allowsDrain: true}
	}
	return outage{why: "cannot start"}
}

// outageOfDataNode is outageOfHost for the node with the data of a slot, or of its sidecars.
func (m *members) outageOfDataNode(number uint32) outage {
	// The network group has an owner and its sidecars.
	for _, v := range append([]*model.Service{m.service}, m.view.NetworkGroup(m.service)...) {
		if record := m.view.Slot(model.SlotID(v.ID, number)); record != nil && record.Node != "" {
			o := m.outageOfHost(record.Node)
			o.slot = number
			return o
		}
	}
	return outage{}
}

// outageOfHost returns the outage of a member whose node is removed, down, shutting down or drained, and otherwise a
// zero outage. Such an outage does not hold up other drains, because people must be able to drain all hosts.
func (m *members) outageOfHost(id model.NodeID) outage {
	n := m.view.Node(id)
	var condition string
	switch {
	case n == nil:
		return outage{why: "has lost its node", allowsDrain: true}
	case n.Status.State == model.NodeDown:
		condition = "down"
	case n.Status.Stopping == model.StopsHost:
		condition = "shutting down"
	case n.Spec.Availability == model.AvailabilityDrain:
		condition = "drained"
	default:
		return outage{}
	}
	return outage{why: "is out, because node " + n.Name() + " is " + condition, allowsDrain: true}
}

// followsFailure reports whether a task repeats a version that has just failed in its slot.
func followsFailure(sl *slot, t *model.Task) bool {
	i := slices.Index(sl.tasks, t)
	if i == 0 { // the tasks have the oldest first
		return !t.NotBefore.IsZero() // without a history, only the restart delay tells
	}
	last := sl.tasks[i-1]
	endedByItself := last.Status.State.Terminal() && last.Status.State != model.TaskShutdown && !endedWithNode(last)
	return endedByItself && last.SpecVersion == t.SpecVersion
}

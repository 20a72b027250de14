package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/internal/agenda"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
)

// A sidecar has a slot for each task of its owner that should run. Restarts and updates work within such a slot as in
// any other. Only the owner moves, and its sidecars get new tasks beside its successor.

// place is a slot's number or, for a global service, its node.
type place struct {
	slot uint32
	node swarmnet.NodeID
}

func placeOf(t *swarmnet.Task) place {
	if t.Slot != 0 {
		return place{slot: t.Slot}
	}
	return place{node: t.Node}
}

// hasOwner reports whether a task is in the network namespace that the spec asks for, and that is going to stay.
func (s *service) hasOwner(t *swarmnet.Task) bool {
	if s.owner == nil {
		return t.Owner == ""
	}
	owner := s.view.Task(t.Owner)
	return owner != nil && owner.Service == s.owner.ID && owner.Wanted()
}

// stopOwnerless stops the tasks for which hasOwner does not hold. They do not wait for a rollout, because their traffic
// might bypass a VPN.
func (s *service) stopOwnerless(slots []*slot) {
	for _, sl := range slots {
		for i, t := range sl.tasks {
			if t.Desired <= swarmnet.DesireRunning && !s.hasOwner(t) {
				s.stop(t)
				sl.tasks[i] = s.view.Task(t.ID)
			}
		}
	}
}

// followOwner returns the slots of a sidecar. all are its tasks by their places.
func (s *service) followOwner(all []*slot) (slots []*slot) {
	owners := slotsOf(s.view.TasksByService(s.owner.ID))
	needed := map[place]bool{}
	for _, sl := range owners {
		needed[place{sl.number, sl.node}] = true
	}
	tasks := map[place][]*swarmnet.Task{}
	for _, sl := range all {
		if at := (place{sl.number, sl.node}); needed[at] {
			s.giveUpLost(sl, false)
			tasks[at] = sl.tasks
		} else {
			s.clear(sl)
		}
	}
	for _, sl := range owners {
		for _, owner := range sl.tasks {
			if owner.Wanted() && !s.lost(owner) {
				slots = append(slots, s.slotIn(owner, tasks[placeOf(owner)]))
			}
		}
	}
	return slots
}

// slotIn returns the slot for one task of the owner. tasks are those of the sidecar in the same place.
func (s *service) slotIn(owner *swarmnet.Task, tasks []*swarmnet.Task) *slot {
	at := placeOf(owner)
	sl := &slot{number: at.slot, node: at.node, owner: owner}
	sl.frozen = at.node != "" && s.node(at.node).Spec.Availability != swarmnet.AvailabilityActive
	for _, t := range tasks {
		if t.Owner != owner.ID && t.Wanted() && t.Status.State == swarmnet.TaskRunning {
			sl.predecessor = t
		}
		switch {
		case t.Owner == owner.ID || t.Desired > swarmnet.DesireRunning:
			sl.tasks = append(sl.tasks, t)
		case t.Desired == swarmnet.DesireRunning && (singular(t.Spec) || singular(s.Spec.Task)):
			sl.conflicting = append(sl.conflicting, t)
		}
	}
	return sl
}

// singular reports whether a sidecar must not run beside two tasks of one slot at once.
func singular(t swarmnet.TaskSpec) bool {
	return t.HasData() || t.OnNodeLoss() != swarmnet.NodeLossReplace
}

func (s *service) hasSingularSidecar() bool {
	return slices.ContainsFunc(s.sidecars, func(v *swarmnet.Service) bool { return singular(v.Spec.Task) })
}

// awaitsOwner reports whether the next task of a sidecar's slot may only be prepared.
func (s *service) awaitsOwner(sl *slot) bool {
	ownerWaits := sl.owner != nil && sl.owner.Desired == swarmnet.DesireReady
	return ownerWaits || slices.ContainsFunc(sl.conflicting, s.blocksSuccessor)
}

// ownerDrains reports whether a task must go on serving, because its owner may still get connections.
func (p *planner) ownerDrains(t *swarmnet.Task) bool {
	owner := p.view.Task(t.Owner)
	drains := owner != nil && owner.Desired == swarmnet.DesireDraining && !owner.Status.State.Terminal()
	return drains && t.Status.State == swarmnet.TaskRunning
}

// awaitedSidecar returns a sidecar that has yet to serve beside a task, or nil. One that cannot be placed does not
// count, nor one that runs nowhere else: waiting for it would protect nothing.
func awaitedSidecar(view state.Shared, owner *swarmnet.Task, serves func(*swarmnet.Task) bool) *swarmnet.Service {
	for _, v := range view.Sidecars(view.Service(owner.Service)) {
		t := view.SidecarTask(owner.ID, v.ID)
		settled := t != nil && (serves(t) || t.Status.State == swarmnet.TaskComplete || t.Status.HeldUp())
		if !settled && runsElsewhere(view, v, owner) {
			return v
		}
	}
	return nil
}

// runsElsewhere reports whether a sidecar runs beside other tasks than owner, and none of those keeps it from starting.
func runsElsewhere(view state.Shared, sidecar *swarmnet.Service, owner *swarmnet.Task) (runs bool) {
	for t := range view.TasksByService(sidecar.ID) {
		if t.Owner == owner.ID || !t.Wanted() {
			continue
		}
		if placeOf(t) == placeOf(owner) && (singular(t.Spec) || singular(sidecar.Spec.Task)) {
			return false
		}
		runs = runs || t.Status.State == swarmnet.TaskRunning && !view.Lost(t)
	}
	return runs
}

// holdsUpSidecar reports whether a sidecar cannot be placed on the node of a task.
func (s *service) holdsUpSidecar(owner *swarmnet.Task) bool {
	movable := owner.Slot != 0 && owner.Wanted() && owner.Status.State >= swarmnet.TaskAssigned
	if s.sidecars == nil || !movable || s.node(owner.Node).Status.State != swarmnet.NodeReady {
		return false
	}
	for t := range s.view.TasksByOwner(owner.ID) {
		unplaced := t.Wanted() && t.Status.State == swarmnet.TaskPending && t.Status.HeldUp()
		if !unplaced {
			continue
		}
		s.wait.On(agenda.Nodes, agenda.Room, agenda.Volumes, agenda.Secrets)
		if scheduler.Misplaced(s.d, t, owner.Node) {
			return true
		}
	}
	return false
}

// moveForSidecar replaces a task that holds up a sidecar, if another node suits them all. It reports whether it has.
func (s *service) moveForSidecar(sl *slot, t *swarmnet.Task) bool {
	if s.soughtNode || !s.holdsUpSidecar(t) || s.awaitsMember(t) {
		return false
	}
	if t.Status.State == swarmnet.TaskRunning && s.roll.moves <= 0 {
		return false
	}
	next := s.NextTask(t.Slot)
	next.Desired = swarmnet.DesireRunning
	next.SpecVersion = s.SpecVersion
	next.Networks = s.Spec.Networks
	next.Ports = s.Ports
	if cmp.Or(scheduler.NodeForGroup(s.d, &next), t.Node) == t.Node {
		return false
	}
	s.soughtNode = true
	s.roll.spend()
	s.replaceTask(sl, t, time.Time{})
	return true
}

// sidecarProblem adds the problem of a running task whose rollout waits for a sidecar.
func (c *convergence) sidecarProblem(t *swarmnet.Task) {
	if c.view == nil || !updating(&c.Service) {
		return
	}
	runs := func(o *swarmnet.Task) bool { return o.Status.State == swarmnet.TaskRunning }
	if v := awaitedSidecar(*c.view, t, runs); v != nil {
		c.taskProblem(t, "waiting for its sidecar "+v.Spec.Name, swarmnet.CausePassing.Of(""), false)
	}
}

// ownerProblems adds a problem for each task of a sidecar's owner that has ended without a successor.
func (c *convergence) ownerProblems() {
	if c.view == nil || c.view.Owner(&c.Service) == nil {
		return
	}
	for t := range c.view.TasksByService(c.view.Owner(&c.Service).ID) {
		if t.Desired <= swarmnet.DesireRunning && t.Status.State.Terminal() {
			reason := t.ShortName() + ", whose network it shares, has ended: " + cmp.Or(t.Status.Err, t.Status.Message)
			c.problem(swarmnet.ServiceProblem{Reason: reason, Cause: swarmnet.CauseOwner.Of(""), Failed: true})
		}
	}
}

// sidecarsPull reports whether a sidecar that runs now would lack its image beside a prepared task.
func (s *service) sidecarsPull(owner *swarmnet.Task) bool {
	for _, v := range s.sidecars {
		t := s.view.SidecarTask(owner.ID, v.ID)
		if t == nil || t.Spec.Container == nil {
			continue
		}
		fetches := t.Wanted() && !prepared(t) && !t.Status.HeldUp()
		if !fetches && !lacksImage(t) {
			continue
		}
		for o := range s.view.TasksBeside(t) {
			if o.Wanted() && o.Status.State == swarmnet.TaskRunning {
				return true
			}
		}
	}
	return false
}

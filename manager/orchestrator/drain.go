package orchestrator

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// This file drains the connections of a task before it stops. move.go handles the drain of a node.
//
// A task enters the load balancers when it begins to run, and leaves them when it is told to stop. Task.Balanced is the
// revision of the last such change, and BalancedAt its time. Each node acknowledges the revisions that it has applied.

// drainTimeout bounds the wait for nodes that do not acknowledge a change to their load balancers.
const drainTimeout = state.DrainFor

// acknowledgedRevision returns the highest revision that all nodes have applied, except for nodes that have been absent
// too long to be waited for. It computes this once for each plan, because planning does not change it. It also sets
// ackedValidUntil.
func (p *planner) acknowledgedRevision() uint64 {
	if p.ackedRevision == nil {
		// An absent node is waited for until its deadline. The earliest deadline that still lies ahead ends the
		// validity of the result.
		isAbsentFor := func(n model.Node, d time.Duration) bool {
			end := p.absenceDeadline(&n, d)
			if end.After(p.now) {
				p.ackedValidUntil = agenda.Earlier(p.ackedValidUntil, end)
			}
			return !end.After(p.now)
		}
		least := p.draft.View().Acknowledged(isAbsentFor)
		p.ackedRevision = &least
	}
	return *p.ackedRevision
}

// isAcknowledged reports whether every node that is waited for has applied a revision. The service is evaluated again
// when the answer changes.
func (p *planner) isAcknowledged(revision uint64) bool {
	return p.wait.Heard(revision, p.acknowledgedRevision()) // compares the two, and records the dependency
}

// serves reports whether a task runs with its sidecars, and every node has it in its load balancers. Nodes that do not
// answer within drainTimeout are ignored.
func (p *planner) serves(t *model.Task) bool {
	if t.Status.State != model.TaskRunning || awaitedSidecar(p.view, t, p.serves) != nil {
		return false
	}
	return !p.mayBeInBalancers(t) || p.isAcknowledged(t.Balanced) || p.hasPassed(t.BalancedAt.Add(drainTimeout))
}

// mayBeInBalancers reports whether load balancers or DNS names may route to a task.
func (p *planner) mayBeInBalancers(t *model.Task) bool {
	return p.view.HasEndpoints(cmp.Or(t.Owner, t.ID))
}

// advanceStop moves a task one step towards desired, which is DesireShutdown or DesireRemove. A task gets its stop
// signal only after every node has removed it from its load balancers, and after its drain delay. A task that cannot be
// in any load balancer stops at once.
func (s *servicePlanner) advanceStop(t *model.Task, desired model.DesiredState) {
	p, delay := s.planner, s.drainDelay(t)
	inBalancers := t.Status.State >= model.TaskAssigned && !t.Status.State.Terminal() && p.mayBeInBalancers(t)
	cmd := state.SetDesired{Task: t.ID, Desired: desired, Reason: s.stopReason(t, desired)}
	// A task that never had a node has not used its addresses, so SpareRest skips their reuse delay.
	cmd.SpareRest = t.Status.State == model.TaskPending
	// Desired states only advance: Ready, Running, Draining, Shutdown, Remove. A case that does not return sends cmd.
	switch {
	case t.Desired <= model.DesireDraining && p.isOwnerDraining(t):
		// A sidecar goes on serving while its owner may still get connections.
		cmd.Desired = model.DesireDraining
	case !inBalancers && delay == 0: // no client can be on its way
	case t.Desired == model.DesireReady, t.Desired >= model.DesireShutdown: // not started, or already drained
	case t.Desired < model.DesireDraining: // first take it out of the load balancers
		p.draft.Do(state.SetDesired{Task: t.ID, Desired: model.DesireDraining, Reason: cmd.Reason})
		// With no node to wait for, even the highest revision counts as acknowledged. No acknowledgement will then
		// arrive, so the next step follows at once.
		if t := p.view.Task(t.ID); t != nil && p.isAcknowledged(math.MaxUint64) {
			s.advanceStop(t, desired)
		}
		return
	case delay > 0 && !p.hasPassed(t.BalancedAt.Add(delay)): // the drain delay still runs
		return
	case p.isAcknowledged(t.Balanced):
		// Every node has removed it from its load balancers.
	case p.hasPassed(t.BalancedAt.Add(drainTimeout)):
		cmd.Note = p.drainNote(t) // some nodes have not answered in time
	default: // some nodes have yet to answer
		return
	}
	p.draft.Do(cmd)
}

// drainDelay returns the time for which a draining task must go on serving proxies that use its address. There is none
// for a service that is being removed, because no other task takes over.
//
// The default delay also ends if no other task of the service runs, unless the service is scaled to zero. A stop-first
// successor waits for this task, so the delay would only lengthen the time without a backend.
func (s *servicePlanner) drainDelay(t *model.Task) time.Duration {
	switch {
	case s.Removing || t.Status.State != model.TaskRunning || s.Spec.DrainDelay == model.NoDrainDelay:
		return 0
	case s.Spec.DrainDelay != 0:
		return s.Spec.DrainDelay
	}
	delay := s.Spec.DefaultDrainDelay()
	scaledToZero := s.Spec.Mode.HasSlots() && s.Spec.Replicas == 0
	if delay == 0 || scaledToZero {
		return delay
	}
	for other := range s.view.TasksByService(s.ID) {
		if other.ID != t.ID && other.Wanted() && other.Status.State == model.TaskRunning && !s.isLost(other) {
			return delay
		}
	}
	return 0
}

// drainNote returns the note for a task that was stopped although some nodes may still send it connections.
func (p *planner) drainNote(t *model.Task) string {
	var names []string
	for _, n := range p.draft.View().Silent(t.Balanced, p.isAbsentFor) { // the nodes that have not acknowledged it
		names = append(names, n.Name())
	}
	if more := len(names) - 3; more > 0 {
		names = append(names[:3], fmt.Sprintf("%d more", more))
	}
	return fmt.Sprintf("stopped without being drained everywhere: no answer from %s within %s",
		strings.Join(names, ", "), drainTimeout)
}

// advanceDrainingTasks advances all tasks that are draining, so that they stop when they are drained.
func (s *servicePlanner) advanceDrainingTasks(slots []*slot) {
	for _, sl := range slots {
		for _, t := range sl.tasks {
			if t := s.refreshTask(t); t != nil && t.Desired == model.DesireDraining {
				s.advanceStop(t, model.DesireShutdown)
			}
		}
	}
}

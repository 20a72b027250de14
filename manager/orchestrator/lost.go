package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A task is lost while its node is down. It keeps its state and its addresses, because it may still run. It is given up
// only when something else has taken its place, or when it should stop anyway. That resets its connections. So if only
// its daemon is gone, it first gets the time of a planned stop.
//
// OnNodeLoss says what happens meanwhile: the slot waits, or gets a successor, or the task is fenced. A fenced task
// stops by itself once its node has had no manager for some time, and only then gets a successor.

const (
	// fenceMargin covers the time that a killed task needs to end, and clocks that run at different rates.
	fenceMargin = 2 * time.Second
	// reportTime is the time in which a node that has returned reports the tasks that it no longer has.
	reportTime = 2 * time.Second
)

func (p *planner) isLost(t *model.Task) bool { return p.view.Lost(t) }

func (p *planner) giveUp(t *model.Task) {
	n := p.node(t.Node)
	p.draft.Do(state.GiveUpTask{Task: t.ID, Since: n.Status.Since})
}

// hasFenceExpired reports whether a fenced task has certainly stopped by itself, given that no manager has answered its
// node after since. The clock is only known to be steady since leaderSince: the start of the leader's term, or the last
// jump of its clock. So the time counts from then at the earliest.
func (p *planner) hasFenceExpired(t *model.Task, since time.Time) bool {
	if p.leaderSince.After(since) {
		since = p.leaderSince
	}
	return p.hasPassed(fenceEnd(t.Spec, since))
}

// fenceEnd returns the time by which a fenced task has ended, if its node has had no manager after since.
func fenceEnd(spec model.TaskSpec, since time.Time) time.Time {
	grace := cmp.Or(spec.StopGracePeriod, model.DefaultStopGracePeriod)
	return since.Add(spec.NodeLoss.FenceAfter + fenceMargin).Add(grace)
}

// mayHaveUnknownWriter reports whether the cluster was restored from a backup, and a fenced task that was started after
// that backup may still run.
func (s *servicePlanner) mayHaveUnknownWriter() bool {
	if s.Spec.Task.OnNodeLoss() != model.NodeLossFence {
		return false
	}
	c, _ := s.draft.View().Cluster()
	if c.Recovery == nil {
		return false
	}
	restoredAt := c.Recovery.Due.Add(-model.MassLossWait) // a restore sets Due to that much later
	return !s.hasPassed(fenceEnd(s.Spec.Task, restoredAt))
}

// These are the values of the argument slotRemoved.
const (
	slotStays     = false
	slotIsRemoved = true
)

// giveUpLost gives up the lost tasks of a slot that need not be waited for. slotRemoved means that the slot is not
// needed.
func (s *servicePlanner) giveUpLost(sl *slot, slotRemoved bool) {
	for i, t := range sl.tasks {
		if !s.isLost(t) {
			continue
		}
		giveUp := slotRemoved
		switch t.OnNodeLoss() {
		case model.NodeLossFence:
			// Only the fence counts, even if the slot is removed: until it expires, the task may still write.
			n := s.node(t.Node)
			giveUp = s.hasFenceExpired(t, n.Status.Since)
		case model.NodeLossWait:
			// A user may have made the task's volume on another node the current one, as by a release. The task's own
			// copy is then outdated, and it is not worth waiting for. If its node still seemed connected, that command
			// only told the task to stop, so it is given up here.
			if isToldToStop(t) {
				s.planAgainOn(agenda.Volumes)
				giveUp = giveUp || s.draft.View().OnOutdatedCopy(*t)
			}
		case model.NodeLossReplace:
			// A successor has taken over when it runs. With data, it is enough that it has a node, because the slot's
			// data is then there.
			hasTakenOver := func(next *model.Task) bool {
				placed := t.Spec.HasData() && next.Status.State >= model.TaskAssigned
				return next.Wanted() && (placed || next.Status.State == model.TaskRunning)
			}
			mustStop := isToldToStop(t)
			// With kept addresses, a successor cannot start before this task has given them up. sl.tasks has the oldest first.
			giveUp = giveUp || mustStop || s.Spec.KeepsAddresses() || slices.ContainsFunc(sl.tasks[i+1:], hasTakenOver) ||
				s.withholdsAddress(t, sl.tasks[i+1:])
		}
		switch {
		case !giveUp:
			continue
		case !s.mayFinishRequests(t):
			s.giveUp(t)
		case !slotRemoved && !isToldToStop(t): // in a removed slot, the caller stops it
			s.stopTask(t)
		}
		sl.tasks[i] = s.view.Task(t.ID) // with its new state
	}
}

// withholdsAddress reports whether a lost task that serves nobody has the address that its successor needs in a full
// network.
func (s *servicePlanner) withholdsAddress(t *model.Task, later []*model.Task) bool {
	findsNetworkFull := func(next *model.Task) bool {
		return next.Wanted() && next.Status.Why().Code == model.CauseNetworkFull
	}
	if !slices.ContainsFunc(later, findsNetworkFull) {
		return false
	}
	s.planAgainOn(agenda.Nodes)
	return !s.answersOnDataPath(t.Node)
}

// mayFinishRequests reports whether a lost task keeps its connections for now, although it is no longer needed. It
// does while its node's data path answers, for as long as a planned stop may take.
func (s *servicePlanner) mayFinishRequests(t *model.Task) bool {
	hasClients := t.Status.State == model.TaskRunning && !s.Spec.Mode.IsJob() && s.mayBeInBalancers(t)
	// Clients must not write to data that the slot has left behind, and a successor may wait for the addresses.
	isInterchangeable := t.Spec.OnNodeLoss() == model.NodeLossReplace && !t.Spec.HasData() && !s.Spec.KeepsAddresses()
	if !hasClients || !isInterchangeable || !s.answersOnDataPath(t.Node) {
		return false
	}
	s.planAgainOn(agenda.Nodes)
	grace := cmp.Or(t.Spec.StopGracePeriod, model.DefaultStopGracePeriod)
	return !isToldToStop(t) || !s.hasPassed(t.BalancedAt.Add(s.drainDelay(t)).Add(grace))
}

// answersOnDataPath reports whether a connected manager gets answers to its probes of a node without a session.
func (p *planner) answersOnDataPath(id model.NodeID) bool {
	if p.answering == nil {
		p.answering = p.view.AnsweringNodes()
	}
	return p.answering[p.node(id).Name()]
}

// isLostAndReplaceable reports whether a task is lost, and its slot gets another task meanwhile.
func (s *servicePlanner) isLostAndReplaceable(t *model.Task) bool {
	return t.OnNodeLoss() == model.NodeLossReplace && t.Spec.Restart.Condition != model.RestartNone &&
		s.isLost(t)
}

// chooseSurvivor returns the task to keep, if a slot has two with the current spec. This happens if a node returns
// after its task has got a successor, or if a drain is cancelled meanwhile. If it is too early to tell, it returns
// false.
func (s *servicePlanner) chooseSurvivor(older, newer *model.Task) (*model.Task, bool) {
	switch {
	case older.Status.State.Terminal():
		return newer, true
	case newer.Status.State == model.TaskRunning: // the newer one wins, but only once it serves
		return newer, s.serves(newer)
	case newer.Status.State < model.TaskAssigned || newer.Status.State.Terminal():
		return older, true
	}
	// The newer one is starting. The older one wins, unless its node reports its end within reportTime of its return.
	n := s.node(older.Node)
	return older, s.hasPassed(n.Status.Since.Add(reportTime))
}

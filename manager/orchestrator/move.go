package orchestrator

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/internal/agenda"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
)

// A task leaves a node that is drained, shuts down, or is cut off. That is a rolling update of its slot, with the order
// and parallelism of the service. It has no status of its own, so it also works beside an update, even a paused one.

// settleTime is the time for which the reports of nodes must be stable before a task leaves one that is cut off. If a
// fault affects all nodes, all have reported it by then.
const settleTime = 20 * time.Second

// Vacate replaces the tasks of a drained node at once. It is for previews.
func Vacate(d *state.Draft, node swarmnet.NodeID) {
	p := newPlanner(d, time.Time{})
	p.wait = &agenda.Wait{}
	p.drainsAtOnce = true
	done := map[swarmnet.ServiceID]bool{}
	for _, t := range slices.Collect(p.view.TasksByNode(node)) {
		if !done[t.Service] {
			done[t.Service] = true
			p.service(t.Service)
			for _, v := range p.view.Sidecars(p.view.Service(t.Service)) {
				p.service(v.ID)
			}
		}
	}
}

func (s *service) onDrainedNode(t *swarmnet.Task) bool {
	return t.Slot != 0 && t.Owner == "" && state.Empties(s.node(t.Node))
}

// stranded reports whether other nodes cannot reach a running task that could work anywhere.
func (s *service) stranded(t *swarmnet.Task) bool {
	if s.drainsAtOnce || t.Slot == 0 || t.Status.State != swarmnet.TaskRunning || !s.cutOff(t.Node) {
		return false
	}
	reachedDirectly := len(state.HostPorts(t.Ports)) > 0
	return !t.Spec.HasData() && !s.runsAlone(t) && !reachedDirectly
}

func (s *service) cutOff(node swarmnet.NodeID) bool {
	return s.view.CutOff(s.node(node), &s.Service)
}

// mustLeaveNode reports whether a task must go to another node.
func (s *service) mustLeaveNode(t *swarmnet.Task) bool {
	hasEnded := t.Status.State.Terminal() || lingers(t) // a successor would repeat a job that has succeeded
	return !hasEnded && (s.onDrainedNode(t) || s.stranded(t))
}

// lingers reports whether the process of a task has ended, and only its network stays for its last bytes.
func lingers(t *swarmnet.Task) bool { return t.Status.Cause.Code == swarmnet.CauseLingering }

// runsAlone reports whether a task must end before its successor starts on another node, whatever the order. Two nodes
// cannot tell whether their tasks write to the same files.
func (s *service) runsAlone(t *swarmnet.Task) bool {
	isVolume := func(m swarmnet.Mount) bool { return m.Type == swarmnet.MountVolume }
	onVolume := t.Spec.HasData() && slices.ContainsFunc(t.Spec.Mounts, isVolume)
	replaceable := t.Spec.OnNodeLoss() == swarmnet.NodeLossReplace
	return onVolume || !replaceable || s.endsBeforePlacement(t)
}

// endsBeforePlacement reports whether a task is told to stop before its successor gets another node. That placement
// would give up the files to which the task still writes.
func (s *service) endsBeforePlacement(t *swarmnet.Task) bool {
	onNode := t.Spec.HasData() && (binds.Written(t.Spec) != nil || t.Spec.LocalVolumes() != nil)
	return onNode || t.Spec.Pinned() || s.Spec.Mode.IsJob() || s.hasSingularSidecar()
}

// move gives a successor to a task that leaves, when it is the slot's turn. It reports whether it has.
func (s *service) move(sl *slot, t *swarmnet.Task) bool {
	hasClients := t.Status.State == swarmnet.TaskRunning && !s.lost(t) && !s.Spec.Mode.IsJob()
	if hasClients && !s.drainsAtOnce && s.roll.moves <= 0 {
		return false
	}
	if !s.mayBeginReplacing(t) {
		return false
	}
	if !s.onDrainedNode(t) && !s.hasReachableNode(t) {
		return false
	}
	if s.onDrainedNode(t) && !s.servesUntilReplaced(t) && !s.fitsElsewhere(t) && s.leavesLast(t) {
		return false
	}
	s.roll.spend()
	if s.servesUntilReplaced(t) {
		s.create(sl, s.initialDesiredState(sl), time.Time{})
	} else {
		s.replaceTask(sl, t, time.Time{})
	}
	return true
}

// hasReachableNode reports whether the successor of a stranded task would get a node that is not cut off.
func (s *service) hasReachableNode(t *swarmnet.Task) bool {
	settled := func(n *swarmnet.Node) bool { return s.reached(n.Meta.UpdatedAt.Add(settleTime)) }
	if s.soughtNode || !settled(s.node(t.Node)) {
		return false
	}
	s.soughtNode = true
	s.wait.On(agenda.Nodes, agenda.Room, agenda.Secrets)
	for o := range s.view.TasksByService(s.ID) {
		if o.Wanted() && o.Status.State < swarmnet.TaskAssigned { // it may take the last place
			return false
		}
	}
	next := swarmnet.Task{Service: s.ID, ServiceName: s.Spec.Name, Slot: t.Slot, Desired: swarmnet.DesireRunning,
		Spec: s.Spec.Task, SpecVersion: s.SpecVersion, Networks: s.Spec.Networks, Ports: s.Ports}
	return slices.ContainsFunc(scheduler.Reachable(s.d, &next), settled)
}

// handOver stops the leaving tasks of a slot that their successor replaces. It returns the slot's current tasks, except
// for the leaving ones that have a successor.
func (s *service) handOver(sl *slot) []*swarmnet.Task {
	current := sl.current()
	if len(current) < 2 {
		return current
	}
	next := current[len(current)-1]
	var others []*swarmnet.Task
	for _, t := range current[:len(current)-1] {
		switch {
		case !s.mustLeaveNode(t) || s.replaceable(t):
			others = append(others, t)
		case !s.onDrainedNode(t) && s.cutOff(next.Node): // the move would gain nothing
			others = append(others, t)
		case s.mayLeaveNow(t, next) && !s.awaitsMember(t):
			s.stop(t)
		default:
			s.roll.stale = s.roll.stale || !s.upToDate(t)
		}
	}
	return append(others, next)
}

// mayLeaveNow reports whether a leaving task stops now. In the end, a drain also stops a task without a successor.
func (s *service) mayLeaveNow(t, next *swarmnet.Task) bool {
	switch {
	case !s.servesUntilReplaced(t):
		return true
	case next.Status.HeldUp():
		return s.onDrainedNode(t) && !s.leavesLast(t)
	}
	return !s.lost(next) && s.mayStopFor(t, next)
}

// moves returns the number of running tasks that may begin to leave now. Each slot that is starting counts against the
// parallelism, whatever the reason, so that the next drain waits for the last.
func (s *service) moves(slots []*slot, parallelism uint32) int {
	mustMove := func(sl *slot) bool {
		return slices.ContainsFunc(sl.tasks, s.mustLeaveNode) || slices.ContainsFunc(sl.tasks, s.holdsUpSidecar)
	}
	if !slices.ContainsFunc(slots, mustMove) {
		return 0
	}
	if parallelism == 0 {
		return 2 * len(slots) // other slots may spend one each
	}
	free := int(parallelism)
	for _, sl := range slots {
		if s.starting(sl) && !s.hasFailedRollout(sl) && !s.onHold(sl) {
			free--
		}
	}
	return free
}

// hasFailedRollout reports whether a slot is among those at which the rollout has halted. It says nothing about the
// successors in other slots, because those keep their version.
func (s *service) hasFailedRollout(sl *slot) bool {
	paused := s.view.KeepsVersions(&s.Service) && !s.updating()
	return paused && slices.ContainsFunc(sl.tasks, func(t *swarmnet.Task) bool {
		return rolled(&s.Service, t) && s.failsUpdate(t)
	})
}

// starting reports whether the newest task of a slot does not serve, but it or a successor is on the way.
func (s *service) starting(sl *slot) bool {
	current := sl.current()
	if len(current) == 0 {
		return true
	}
	switch t := current[len(current)-1]; {
	case s.lost(t):
		return s.replaceable(t)
	case t.Status.State.Terminal():
		return s.restarts(sl, t)
	default:
		awaitsNode := func(o *swarmnet.Task) bool { return s.lost(o) && o.Spec.OnNodeLoss() == swarmnet.NodeLossWait }
		return !s.serves(t) && !t.Status.HeldUp() && !slices.ContainsFunc(sl.tasks, awaitsNode)
	}
}

// missedItsTurn reports whether a host that shuts down has stopped a task at its deadline, before the task could move.
func (s *service) missedItsTurn(t *swarmnet.Task) bool {
	host := s.node(t.Node).Status
	stopped := t.Status.State == swarmnet.TaskShutdown && !t.Meta.UpdatedAt.Before(host.Since)
	return t.Slot != 0 && host.Stopping == swarmnet.StopsHost && stopped
}

package orchestrator

import (
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet"
)

// Only a rollout or a rollback changes the version of a slot. Until it reaches a slot, each successor there gets the
// version of the slot's latest task. So the old version goes on serving beside a paused update, through crashes, drains
// and reboots. And a slot that has run the new version never falls back by itself, because it may have changed data.

// latest returns the task that has the version of a slot, or nil if the slot is new.
func (sl *slot) latest() *swarmnet.Task {
	if current := sl.current(); len(current) > 0 {
		return current[len(current)-1]
	}
	if sl.predecessor != nil {
		return sl.predecessor
	}
	for _, t := range slices.Backward(sl.tasks) {
		withdrawn := t.Desired == swarmnet.DesireDraining && t.Status.State != swarmnet.TaskRunning
		if t.Desired != swarmnet.DesireRemove && !withdrawn {
			return t
		}
	}
	return nil
}

// outdated returns the latest task of a slot that the rollout has yet to reach, and otherwise nil.
func (s *service) outdated(sl *slot) *swarmnet.Task {
	if !s.view.KeepsVersions(&s.Service) {
		return nil
	}
	t := sl.latest()
	if t == nil || s.upToDate(t) || slices.ContainsFunc(sl.current(), s.upToDate) {
		return nil
	}
	return t
}

// chooseVersion sets sl.keeps, unless the slot is up to date or the rollout reaches it now.
func (s *service) chooseVersion(sl *slot) {
	old := s.outdated(sl)
	if old == nil {
		return
	}
	if s.roll.budget > 0 && s.mayBeginReplacing(old) {
		return
	}
	if s.roll.halted || !s.crashing(sl, old) { // the new version may be the fix
		sl.keeps = old
		s.roll.stale = true
	}
}

// crashing reports whether a task has failed by itself, and that was no single mishap after a good start.
func (s *service) crashing(sl *slot, t *swarmnet.Task) bool {
	failed := func(t *swarmnet.Task) bool { return s.failsUpdate(t) && !endedWithNode(t) && !failedByNode(t) }
	neverRan := t.Balanced == 0
	i := slices.Index(sl.tasks, t)
	failedBefore := i > 0 && failed(sl.tasks[i-1])
	return failed(t) && (neverRan || failedBefore)
}

// hasVersionOf reports whether a task has the version that its slot should run now.
func (s *service) hasVersionOf(sl *slot, t *swarmnet.Task) bool {
	if sl.keeps != nil {
		return t.SpecVersion == sl.keeps.SpecVersion
	}
	return s.upToDate(t)
}

// nextVersion returns the spec version for a new task of a slot.
func (s *service) nextVersion(sl *slot) uint64 {
	if sl.keeps != nil && differs(&s.Service, sl.keeps) && s.canRunAgain(sl.keeps) {
		return sl.keeps.SpecVersion
	}
	return s.SpecVersion
}

// differs reports whether a task is outdated in more than its ports, which always are those of the service.
func differs(s *swarmnet.Service, t *swarmnet.Task) bool {
	return !reflect.DeepEqual(t.Spec, s.Spec.Task) || !reflect.DeepEqual(t.Networks, s.Spec.Networks)
}

// canRunAgain reports whether the version of a task still has all that it needs. A user may have removed its network or
// its secret, or given its address to another service. And no task may start outside the VPN that the spec now names.
func (s *service) canRunAgain(t *swarmnet.Task) bool {
	v := s.d.View()
	lacksNetwork := func(att swarmnet.NetworkAttachment) bool {
		for _, a := range att.ChosenAddrs {
			if owner, reserved := v.ChosenBy(att.Network, a); reserved && owner.ID != s.ID {
				return true
			}
		}
		_, exists := v.Network(att.Network)
		return !exists && !swarmnet.OnHost(t.Networks)
	}
	lacksSecret := func(ref swarmnet.SecretRef) bool {
		secret, _ := v.SecretByName(ref.Kind, ref.Name)
		_, exists := secret.Version(ref.Version)
		return !exists
	}
	return t.Spec.NetworkMode == s.Spec.Task.NetworkMode &&
		!slices.ContainsFunc(t.Networks, lacksNetwork) && !slices.ContainsFunc(t.Spec.Secrets, lacksSecret)
}

// unreplaced returns the old task of a slot in which a newer version has tried in vain to take over, or nil.
func (s *service) unreplaced(sl *slot) *swarmnet.Task {
	current := sl.current()
	if len(current) < 2 || !s.view.KeepsVersions(&s.Service) {
		return nil
	}
	old, next := current[0], current[len(current)-1]
	for _, t := range current[1 : len(current)-1] { // an earlier start-first update may have succeeded meanwhile
		if isUp(t) && !t.Status.Ailing() && !s.lost(t) {
			old = t
		}
	}
	if old.SpecVersion == next.SpecVersion || next.Status.State == swarmnet.TaskRunning || s.upToDate(old) {
		return nil
	}
	return old
}

// abandonAttempt ends the attempts of a halted rollout in a slot whose old task needs a successor. The slot was serving
// with the old version, so it continues with that.
func (s *service) abandonAttempt(sl *slot) {
	if !s.roll.halted {
		return
	}
	old := s.unreplaced(sl)
	if old == nil {
		return
	}
	ended := old.Status.State.Terminal() && s.restarts(sl, old)
	if !ended && !s.lost(old) && !s.mustLeaveNode(old) {
		return
	}
	for i, t := range sl.tasks {
		if t.Desired <= swarmnet.DesireRunning && t.SpecVersion != old.SpecVersion {
			s.stop(t)
			sl.tasks[i] = s.view.Task(t.ID)
		}
	}
}

// suspend is clear for the slot of a global service whose node may return. If the slot is outdated, one stopped task
// stays as the record of its version.
func (s *service) suspend(sl *slot) {
	record := s.unreplaced(sl)
	if record == nil {
		record = s.outdated(sl)
	}
	if record == nil {
		s.clear(sl)
		return
	}
	if s.lost(record) {
		s.giveUpLost(&slot{tasks: []*swarmnet.Task{record}}, true)
	}
	if record.Desired < swarmnet.DesireShutdown {
		s.stop(s.view.Task(record.ID))
	}
	isRecord := func(t *swarmnet.Task) bool { return t == record }
	s.clear(&slot{node: sl.node, tasks: slices.DeleteFunc(slices.Clone(sl.tasks), isRecord)})
}

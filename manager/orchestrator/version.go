package orchestrator

import (
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Only a rollout or a rollback changes the version of a slot. Until it reaches a slot, each successor there gets the
// version of the slot's latest task. So the old version goes on serving beside a paused update, through crashes, drains
// and reboots. And a slot that has run the new version never falls back by itself, because it may have changed data.

// latestTask returns the task that has the version of a slot, or nil if the slot is new.
func (sl *slot) latestTask() *model.Task {
	if current := sl.currentTasks(); len(current) > 0 {
		return current[len(current)-1]
	}
	if sl.predecessor != nil { // a sidecar keeps its version beside a new task of its owner
		return sl.predecessor
	}
	// All tasks were told to stop. The newest counts, except for those that are being removed, and those that drain
	// without running. Such a task may have been stopped before it ran, as by withdrawNewVersion.
	for _, t := range slices.Backward(sl.tasks) {
		withdrawn := t.Desired == model.DesireDraining && t.Status.State != model.TaskRunning
		if t.Desired != model.DesireRemove && !withdrawn {
			return t
		}
	}
	return nil
}

// outdatedTask returns the latest task of a slot that the rollout has yet to reach, and otherwise nil.
func (s *servicePlanner) outdatedTask(sl *slot) *model.Task {
	if !s.view.KeepsVersions(&s.Service) { // no rollout is unfinished
		return nil
	}
	t := sl.latestTask()
	if t == nil || s.isUpToDate(t) || slices.ContainsFunc(sl.currentTasks(), s.isUpToDate) {
		return nil
	}
	return t
}

// chooseVersion sets sl.keepsVersionOf, unless the slot is up to date or the rollout reaches it now.
func (s *servicePlanner) chooseVersion(sl *slot) {
	old := s.outdatedTask(sl)
	if old == nil {
		return
	}
	if s.rollout.replaceBudget > 0 && s.mayBeginReplacing(old) { // it is the slot's turn
		return
	}
	if !s.rollout.halted && s.isCrashLooping(sl, old) { // it need not wait for its turn: the new version may be the fix
		return
	}
	sl.keepsVersionOf = old
	s.rollout.hasOldTasks = true
}

// isCrashLooping reports whether a task has failed by itself, and either never ran or follows another such failure.
func (s *servicePlanner) isCrashLooping(sl *slot, t *model.Task) bool {
	failed := func(t *model.Task) bool { return s.failsUpdate(t) && !endedWithNode(t) && !failedByNode(t) }
	neverRan := t.Balanced == 0 // it never entered the load balancers
	i := slices.Index(sl.tasks, t)
	failedBefore := i > 0 && failed(sl.tasks[i-1])
	return failed(t) && (neverRan || failedBefore)
}

// hasSlotVersion reports whether a task has the version that its slot should run now.
func (s *servicePlanner) hasSlotVersion(sl *slot, t *model.Task) bool {
	if sl.keepsVersionOf != nil {
		return t.SpecVersion == sl.keepsVersionOf.SpecVersion
	}
	return s.isUpToDate(t)
}

// nextVersion returns the spec version for a new task of a slot. An old version is kept only if it differs from the
// spec in more than its ports, and can still run.
func (s *servicePlanner) nextVersion(sl *slot) uint64 {
	old := sl.keepsVersionOf
	if old != nil && (differsFromSpec(&s.Service, old) || s.isExcludedByUpdate(old)) && s.canRunAgain(old) {
		return sl.keepsVersionOf.SpecVersion
	}
	return s.SpecVersion
}

// differsFromSpec reports whether a task is outdated in more than its constraints and its ports, which always are those
// of the service.
func differsFromSpec(s *model.Service, t *model.Task) bool {
	return !t.Spec.EqualExceptConstraints(s.Spec.Task) || !reflect.DeepEqual(t.Networks, s.Spec.Networks)
}

// canRunAgain reports whether the version of a task still has all that it needs. A user may have removed its network or
// its secret, or given its address to another service. Its network mode must also be that of the spec. Otherwise it
// might start outside the namespace of a new owner, such as a VPN.
func (s *servicePlanner) canRunAgain(t *model.Task) bool {
	v := s.draft.View()
	lacksNetwork := func(att model.NetworkAttachment) bool {
		for _, a := range att.ChosenAddrs {
			if owner, reserved := v.ChosenBy(att.Network, a); reserved && owner.ID != s.ID {
				return true
			}
		}
		_, exists := v.Network(att.Network)
		return !exists && !model.OnHost(t.Networks) // the network host always exists
	}
	lacksSecret := func(ref model.SecretRef) bool {
		secret, _ := v.SecretByName(ref.Kind, ref.Name)
		_, exists := secret.Version(ref.Version)
		return !exists
	}
	return t.Spec.NetworkMode == s.Spec.Task.NetworkMode &&
		!slices.ContainsFunc(t.Networks, lacksNetwork) && !slices.ContainsFunc(t.Spec.Secrets, lacksSecret)
}

// unreplacedTask returns the old task of a slot in which a replacement is under way, and the new version does not run
// yet. Otherwise it returns nil.
func (s *servicePlanner) unreplacedTask(sl *slot) *model.Task {
	current := sl.currentTasks()
	if len(current) < 2 || !s.view.KeepsVersions(&s.Service) {
		return nil
	}
	old, next := current[0], current[len(current)-1]
	// With three or more tasks, one in between may work, as after an earlier start-first update. The newest such task
	// is the old one.
	for _, t := range current[1 : len(current)-1] {
		if isUp(t) && !isUnhealthy(t) && !s.isLost(t) {
			old = t
		}
	}
	if old.SpecVersion == next.SpecVersion || next.Status.State == model.TaskRunning || s.isUpToDate(old) {
		return nil
	}
	return old
}

// withdrawNewVersion stops the new tasks of a paused rollout in a slot whose old task needs a successor. The old task
// is then the latest again, so that its successor gets the old version, with which the slot was serving.
func (s *servicePlanner) withdrawNewVersion(sl *slot) {
	if !s.rollout.halted {
		return
	}
	old := s.unreplacedTask(sl)
	if old == nil {
		return
	}
	ended := old.Status.State.Terminal() && s.willRestart(sl, old)
	if !ended && !s.isLost(old) && !s.mustLeaveNode(old) {
		return
	}
	for i, t := range sl.tasks {
		if !isToldToStop(t) && t.SpecVersion != old.SpecVersion {
			s.stopTask(t)
			sl.tasks[i] = s.view.Task(t.ID) // with its new desired state
		}
	}
}

// suspendSlot is clearSlot for the slot of a global service whose node may return. If the slot is outdated, one stopped
// task stays as the record of its version.
func (s *servicePlanner) suspendSlot(sl *slot) {
	record := s.unreplacedTask(sl)
	if record == nil {
		record = s.outdatedTask(sl)
	}
	if record == nil {
		s.clearSlot(sl)
		return
	}
	// The record is stopped as in clearSlot, but not removed. The slot's other tasks are cleared.
	if s.isLost(record) {
		s.giveUpLost(&slot{tasks: []*model.Task{record}}, slotIsRemoved) // a slot with only the record
	}
	if record.Desired < model.DesireShutdown {
		s.stopTask(s.view.Task(record.ID)) // giveUpLost may have changed it
	}
	isRecord := func(t *model.Task) bool { return t == record }
	s.clearSlot(&slot{node: sl.node, tasks: slices.DeleteFunc(slices.Clone(sl.tasks), isRecord)})
}

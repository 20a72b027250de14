package state

import (
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A loaded image is one that a user has loaded onto the nodes, so no registry need have it. After a restore from a
// backup (State.recovery), a service may name a loaded image that the nodes have deleted since. Its tasks could then
// not start.
//
// The tasks that run a later image are therefore not simply stopped. The state adopts them: it stores them as the old
// tasks of a rollback. A rollback stops a task only when its successor has its image, so the service keeps running.

// CauseRestored is the cause of that rollback.
const CauseRestored model.CauseCode = "restored"

// adoptRunningTask adds a task that a node has started after the backup, if it can stand in for a task of the backup.
func (x *tx) adoptRunningTask(node model.NodeID, reported model.Task, addressUse model.AddressUse) {
	v, r := x.liveService(reported.Service)
	reported.Node = node
	if r != nil || !x.s.mayAdopt(reported, v) {
		return
	}
	t := v.NextTask(reported.Slot)
	t.ID, t.Node, t.Ports, t.Desired = reported.ID, node, v.Ports, model.DesireRunning
	t.Status = model.TaskStatus{State: model.TaskRunning, At: x.m.At, Health: reported.Status.Health}
	t.Spec.Container = new(*t.Spec.Container) // a copy, because the service shares it
	t.Spec.Container.Image = reported.Spec.Image()
	var endpoints []model.Endpoint
	for _, e := range addressUse.Endpoints {
		if e.Task == t.ID {
			// Another node may have reported these addresses, and so begun a reuse delay that would refuse them here.
			for _, a := range addrsOf(e) {
				x.removeFreed(join(e.Network, addrKey(a)))
			}
			e.Meta = model.Meta{}
			endpoints = append(endpoints, e)
		}
	}
	// The addresses must be free, or held by the task's own slot. heirOf returns that slot's key.
	if x.checkEndpoints(t, endpoints, heirOf(&t)) != nil {
		return
	}
	for _, o := range slices.Collect(x.s.Shared().TasksBeside(&t)) { // the backup's tasks in this slot
		SetDesired{Task: o.ID, Desired: model.DesireShutdown, Reason: "a newer task still runs"}.apply(x)
	}
	// Only the first adopted task begins the rollback. The backup may contain such a rollback from an earlier restore,
	// which does not count.
	changedSinceRestore := v.SpecUpdated >= x.s.recovery().Revision
	rollbackBegun := v.Update.Cause.Code == CauseRestored && changedSinceRestore
	if !rollbackBegun {
		v = x.rollBackToBackup(v)
	}
	// The rollback has raised SpecVersion by two. The task gets the unused version in between, so it counts as old. Its
	// real settings are unknown, so a lower ForceUpdate makes it differ from every later spec.
	t.SpecVersion, t.Spec.ForceUpdate = v.SpecVersion-1, v.Spec.Task.ForceUpdate-1
	put(x, x.withBalancingChange(t)) // records that the task enters the load balancers now
	x.addEndpoints(t, endpoints)     // they were checked above
}

// rollBackToBackup begins a rollback to a service's present settings. It skips one spec version, which the adopted
// tasks get.
func (x *tx) rollBackToBackup(v model.Service) model.Service {
	v.Spec.Task.ForceUpdate++
	v.SpecVersion += 2
	v.Update = model.UpdateStatus{
		State: model.UpdateRollingBack, Started: x.m.At, SpecVersion: v.SpecVersion,
		Message: "returning to the image of the cluster's backup", Cause: model.Cause{Code: CauseRestored},
	}
	put(x, v)
	return v
}

// mayAdopt reports whether a running task that the state lacks can stand in for a task of service v. The service must
// name a loaded image, and the task must run another image with the same data and ports.
func (s *State) mayAdopt(t model.Task, v model.Service) bool {
	spec := v.Spec.Task
	ref, _ := s.parseImage(spec.Image())
	_, imageIsLoaded := s.ImageTag(ref)
	_, parseErr := s.parseImage(t.Spec.Image())
	unknown := model.ValidID(t.ID) && !s.tasks.has(string(t.ID))
	if !unknown || !imageIsLoaded || parseErr != nil || t.Spec.Image() == spec.Image() {
		return false
	}
	// No user may have changed the spec since the restore. The rollback of an earlier adoption counts as a change in
	// SpecUpdated, but keeps the backup's settings. So it is allowed while it is unfinished and the latest change.
	rollsBack := v.Update.Cause.Code == CauseRestored && v.Update.SpecVersion == v.SpecVersion && !v.Update.Settled()
	hasBackupSettings := v.SpecUpdated < s.recovery().Revision || rollsBack
	hasValidSlot := (v.Spec.Mode == model.Global && t.Slot == 0) ||
		(v.Spec.Mode == model.Replicated && t.Slot > 0 && t.Slot <= v.Spec.Replicas)
	sameDataAndPorts := reflect.DeepEqual(t.Spec.Mounts, spec.Mounts) && t.Spec.NodeLoss == spec.NodeLoss &&
		slices.Equal(model.HostPorts(t.Ports), model.HostPorts(v.Ports))
	ownNetwork := spec.NetworkMode == "" && t.Owner == ""
	slot, _ := s.Slot(v.ID, t.Slot)
	atItsData := t.Slot == 0 || !spec.HasData() || slot.Node == t.Node
	return hasBackupSettings && hasValidSlot && sameDataAndPorts && ownNetwork && atItsData && !s.replacedSinceRecovery(t)
}

// replacedSinceRecovery reports whether another task is known to run in the place of a task.
func (s *State) replacedSinceRecovery(t model.Task) bool {
	for o := range s.Shared().TasksBeside(&t) {
		if o.Wanted() && o.Status.State == model.TaskRunning && o.Meta.Created >= s.recovery().Revision {
			return true
		}
	}
	return false
}

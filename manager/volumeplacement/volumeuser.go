package volumeplacement

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// volumeTask is a task, with its slot and the volumes that it mounts. Often the task does not exist yet, but is the one
// that its slot would get next.
//
// A copy is the volume of one name on one node. A task follows a volume if it goes to the node with the data. A volume
// is tracked if the managers record which copy the task uses.
type volumeTask struct {
	Finder
	*model.Task
	service *model.Service
	slot    model.Slot
	uses    []model.VolumeUse
	isJob   bool
}

func (f Finder) volumeTaskOf(t *model.Task) volumeTask {
	vt := volumeTask{Finder: f, Task: t, service: f.state.Shared().Service(t.Service)}
	vt.slot, _ = f.state.Slot(t.Service, t.Slot)
	if vt.service != nil {
		vt.uses = vt.service.Spec.VolumesOn(*t, model.Node{}) // tracked volumes have the same name on any node
		vt.isJob = vt.service.Spec.Mode.IsJob()
	}
	return vt
}

// nextTaskOf returns the next task of a slot.
func (f Finder) nextTaskOf(sl *model.Slot) volumeTask {
	return f.volumeTaskOf(new(f.state.Shared().Service(sl.Service).NextTask(sl.Number)))
}

// isTracked reports whether the managers record which copy of a volume the task uses. They do if the task follows the
// volume. With several replicas, each node has its own volume, and u.Tracked marks only that of the first replica. An
// invalid name, which a template may produce, is never tracked.
func (vt volumeTask) isTracked(u model.VolumeUse) bool {
	return (u.Follows || u.Tracked) && model.ValidateVolumeName(u.Name) == nil
}

func (vt volumeTask) hasTrackedVolume(name string) bool {
	return slices.ContainsFunc(vt.uses, func(u model.VolumeUse) bool { return u.Name == name && vt.isTracked(u) })
}

// followsVolume reports whether the task goes to the node with the data of a volume.
func (vt volumeTask) followsVolume(name string) bool {
	return slices.ContainsFunc(vt.uses, func(u model.VolumeUse) bool { return u.Name == name && u.Follows })
}

func (vt volumeTask) writes(name string) bool {
	return slices.ContainsFunc(vt.uses, func(u model.VolumeUse) bool { return u.Name == name && u.Writes })
}

// isWriter reports whether the task writes to a volume. A job does not count, because it only works on the data of
// other services.
func (vt volumeTask) isWriter() bool {
	return !vt.isJob && slices.ContainsFunc(vt.uses, func(u model.VolumeUse) bool { return u.Writes })
}

// hasBindsOrPerNodeData reports whether the task writes to a bind mount, or to a volume whose copy is not recorded.
func (vt volumeTask) hasBindsOrPerNodeData() bool {
	return vt.hasPerNodeData() || slices.ContainsFunc(vt.Spec.Mounts, binds.MayHoldData)
}

func (vt volumeTask) hasPerNodeData() bool {
	return slices.ContainsFunc(vt.uses, func(u model.VolumeUse) bool { return u.Writes && !vt.isTracked(u) })
}

// isScaledDownReplica reports whether the slot is scaled down, and all replicas mount the volume by the same name. Such
// a slot no longer follows the volume. After a scale-up, it would get the volume of whichever node it runs on.
func (vt volumeTask) isScaledDownReplica(name string) bool {
	named := func(u model.VolumeUse) bool { return u.Name == name }
	// The first slot never counts as scaled down. LocalVolumes has the names of the spec, so one with a placeholder
	// never matches.
	return vt.Slot > max(1, vt.service.Spec.Replicas) && slices.ContainsFunc(vt.Spec.LocalVolumes(), named)
}

// wasPlaced reports whether a task of the slot has been on the slot's node. Otherwise that node is only reserved.
func (vt volumeTask) wasPlaced() bool {
	if vt.slot.Node == "" {
		return false
	}
	if vt.slot.Used { // the node may have data of the slot
		return true
	}
	for o := range vt.state.Shared().TasksBeside(vt.Task) { // the tasks of its slot
		if o.Node == vt.slot.Node {
			return true
		}
	}
	return false
}

// hasLiveTask reports whether the slot has a task that should keep running on a ready node.
func (vt volumeTask) hasLiveTask() bool {
	for o := range vt.state.Shared().TasksBeside(vt.Task) {
		if o.Wanted() && vt.isReady(o.Node) {
			return true
		}
	}
	return false
}

// AwaitsLostTask reports whether t's slot has a task on a node that is down, and waits for it until it is released.
func (f Finder) AwaitsLostTask(t *model.Task) bool {
	for o := range f.state.Shared().TasksBeside(t) {
		if f.state.Shared().Lost(o) && o.OnNodeLoss() == model.NodeLossWait {
			return true
		}
	}
	return false
}

func (f Finder) isReady(id model.NodeID) bool {
	n := f.state.Shared().Node(id)
	return n != nil && n.Status.State == model.NodeReady
}

// isFromBackup reports whether the slot's record comes from a backup of the cluster, and so the slot may have moved
// since.
func (vt volumeTask) isFromBackup() bool {
	c, _ := vt.state.Cluster()
	return c.Recovery != nil && vt.slot.Meta.Created < c.Recovery.Revision // both are revisions
}

// allowsNode reports whether a node exists and meets the task's constraints.
func (vt volumeTask) allowsNode(id model.NodeID) bool {
	n, exists := vt.state.Node(id)
	return exists && vt.Spec.Placement.Matcher()(n)
}

func (vt volumeTask) allowsNodeOf(c *model.VolumeCopy) bool { return vt.allowsNode(c.Node) }

package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A sidecar is a service whose tasks share the network namespaces of the tasks of another service, its owner.

// Sidecars returns the sidecars of a service, except for those that are being removed. v may be nil.
func (r Shared) Sidecars(v *model.Service) []*model.Service {
	if v == nil || v.Removing || r.s.index[bySidecarOf].len() == 0 {
		return nil
	}
	return slices.Collect(pointersByIndex(r.s, bySidecarOf, v.Spec.Name+sep, &r.s.services))
}

// Owner returns the service whose sidecar v is, or nil.
func (r Shared) Owner(v *model.Service) *model.Service {
	if v == nil || v.Spec.Task.NetworkMode == "" {
		return nil
	}
	id, _ := r.s.index[byServiceName].get(v.Spec.Task.SidecarOf())
	return r.Service(model.ServiceID(id))
}

// NetworkGroup returns the services that share their network namespaces: the owner, and then its sidecars. It is nil
// if v is neither.
func (r Shared) NetworkGroup(v *model.Service) []*model.Service {
	if owner := r.Owner(v); owner != nil {
		v = owner
	}
	sidecars := r.Sidecars(v)
	if sidecars == nil {
		return nil
	}
	return slices.Insert(sidecars, 0, v)
}

// TasksByOwner iterates over the tasks that were made for the network namespace of a task.
func (r Shared) TasksByOwner(id model.TaskID) iter.Seq[*model.Task] {
	return pointersByIndex(r.s, byTaskOwner, string(id)+sep, &r.s.tasks)
}

// SidecarTask returns the present task of a sidecar in a task's namespace, or nil. Of two, it is the older one.
func (r Shared) SidecarTask(owner model.TaskID, sidecar model.ServiceID) (found *model.Task) {
	for t := range r.TasksByOwner(owner) {
		present := t.Service == sidecar && t.Desired <= model.DesireRunning
		if present && (found == nil || t.Meta.Created < found.Meta.Created) {
			found = t
		}
	}
	return found
}

// LacksSidecar reports whether one of a task's sidecars neither runs nor has completed.
func (r Shared) LacksSidecar(service model.ServiceID, task model.TaskID) bool {
	return slices.ContainsFunc(r.Sidecars(r.Service(service)), func(v *model.Service) bool {
		t := r.SidecarTask(task, v.ID)
		return t == nil || t.Status.State != model.TaskRunning && t.Status.State != model.TaskComplete
	})
}

// checkSidecars refuses a spec that does not suit the service's owner, or its sidecars.
func (x *tx) checkSidecars(id model.ServiceID, s model.ServiceSpec) *Rejection {
	refuse := func(format string, args ...any) *Rejection {
		return reject(FailedPrecondition, format, args...).field("networks")
	}
	name := s.Task.SidecarOf()
	lacksOwnNamespace := name != "" || model.OnHost(s.Networks)
	if sidecars := x.s.sidecarNames(id); sidecars != "" && lacksOwnNamespace {
		return refuse("service %s needs a network of its own for its sidecars: remove %s first", s.Name, sidecars)
	}
	if name == "" {
		return nil
	}
	switch owner, exists := x.s.ServiceByName(name); {
	case !exists:
		return refuse("service %s does not exist: create it before its sidecar", name)
	case owner.Spec.Task.SidecarOf() != "":
		return refuse("service %s is a sidecar itself: use %s", name, owner.Spec.Task.NetworkMode)
	case model.OnHost(owner.Spec.Networks):
		return refuse("service %s is on network host: use that network, too", name)
	case owner.Spec.Mode.IsJob() || !owner.Spec.Mode.OwnsTasks():
		return refuse("service %s has the mode %s: only replicated and global services have sidecars",
			name, owner.Spec.Mode)
	case owner.Spec.Mode != s.Mode:
		return refuse("service %s is %s: its sidecar needs the same mode", name, owner.Spec.Mode)
	}
	return nil
}

func (s *State) sidecarNames(id model.ServiceID) string {
	var names []string
	for _, v := range s.Shared().Sidecars(s.Shared().Service(id)) {
		names = append(names, v.Spec.Name)
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// checkNoSidecars refuses the removal of a service that has some.
func (x *tx) checkNoSidecars(v model.Service) *Rejection {
	names := x.s.sidecarNames(v.ID)
	if names == "" {
		return nil
	}
	return reject(FailedPrecondition, "service %s has sidecars in its network: remove %s first", v.Spec.Name, names).
		because(wire.ReasonInUse).about(v)
}

// scaleSidecars gives the owner's number of replicas to the sidecars in a service's group.
func (x *tx) scaleSidecars(v *model.Service) {
	group := x.s.Shared().NetworkGroup(v)
	for _, member := range group {
		if next := *member; next.Spec.Replicas != group[0].Spec.Replicas {
			next.Spec.Replicas = group[0].Spec.Replicas
			put(x, next)
		}
	}
}

// checkOwner refuses a task of a sidecar that would not be in the slot and on the node of its owner's task. node is
// empty if the task has none yet.
func (x *tx) checkOwner(t model.Task, node model.NodeID) *Rejection {
	if t.Owner == "" && t.Spec.SidecarOf() == "" {
		return nil
	}
	owner := x.s.Shared().Task(t.Owner)
	matches := owner != nil && owner.ServiceName == t.Spec.SidecarOf() && owner.Slot == t.Slot
	if !matches || node != "" && node != owner.Node {
		return reject(FailedPrecondition, "task %s is not beside the task whose network it shares", t.Name())
	}
	return nil
}

// MovingSlots returns SlotsOnVolumes, and the slots of the node that share their network namespaces.
func (s *State) MovingSlots(node model.NodeID, names []string) []model.Slot {
	slots := s.SlotsOnVolumes(node, names)
	for _, sl := range slots {
		for _, v := range s.Shared().NetworkGroup(s.Shared().Service(sl.Service)) {
			other, _ := s.Slot(v.ID, sl.Number)
			listed := slices.ContainsFunc(slots, func(o model.Slot) bool { return o.ID == other.ID })
			if other.Node == node && !listed {
				slots = append(slots, other)
			}
		}
	}
	return slots
}

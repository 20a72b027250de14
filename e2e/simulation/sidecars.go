package simulation

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// RunWithSidecars is RunWithMoves with services that share their network namespaces.
func RunWithSidecars(seed uint64) (failures, trace []string) {
	s := withData(seed)
	s.drawsSidecars = true
	return s.runVolumeUsers(8)
}

// drawOwner makes some new services sidecars: of a new service without data, or of an existing one.
func (s *schedule) drawOwner(spec *model.ServiceSpec) {
	fits := func(o model.ServiceSpec) bool {
		return !o.Mode.IsJob() && o.Task.NetworkMode == "" && o.Replicas == spec.Replicas &&
			o.Task.Placement.Constraints == nil
	}
	if !s.drawsSidecars || spec.Mode.IsJob() || s.group.leader == nil || s.rnd.IntN(3) == 0 {
		return
	}
	owner := *spec
	owner.Name = "vpn-" + spec.Name
	owner.Task.Mounts = nil
	owner.Task.Placement = model.Placement{}
	owner.Update.Order = model.UpdateOrder(s.rnd.IntN(2))
	unfit := func(v model.Service) bool { return v.Removing || !fits(v.Spec) }
	others := slices.DeleteFunc(slices.Collect(s.group.truth().Services()), unfit)
	if _, taken := s.group.truth().ServiceByName(owner.Name); len(others) > 0 && s.rnd.IntN(2) == 0 {
		owner = others[s.rnd.IntN(len(others))].Spec
	} else if taken {
		return
	}
	s.store(&pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(owner)})
	spec.Task.NetworkMode = model.SidecarPrefix + owner.Name
	s.note("%s is a sidecar of %s", spec.Name, owner.Name)
}

// refusedInGroup reports whether an action of edit is not possible for a sidecar, or for an owner.
func (s *schedule) refusedInGroup(v model.Service, action string) bool {
	if v.Spec.Task.SidecarOf() != "" {
		return action == "scale"
	}
	removes := action == "rm" || action == "rename" || action == "redeploy"
	return removes && s.group.truth().Shared().Sidecars(&v) != nil
}

// freeGroups removes the constraints of services that share a network, because they may contradict each other. It
// uses the API, whose answer may warn that replicas now get a volume on each node.
func (s *schedule) freeGroups() {
	truth := s.group.truth()
	for v := range truth.Services() {
		if !v.Removing && truth.Shared().NetworkGroup(&v) != nil && v.Spec.Task.Placement.Constraints != nil {
			for s.group.leader == nil { // every outage ends by itself
				s.run(time.Second)
			}
			v.Spec.Task.Placement.Constraints = nil
			api, ctx := s.api()
			req := &pb.UpdateServiceRequest{Ref: string(v.ID), Spec: wire.ServiceSpecToProto(v.Spec)}
			s.succeeds(api.UpdateService(ctx, req))
		}
	}
}

// awaitsOwner reports whether a sidecar must not start yet.
func (r *runner) awaitsOwner() bool {
	owner := r.d.loads[r.want.Owner]
	runs := owner != nil && owner.status.Phase == executor.Running && !owner.status.Stopping
	return r.want.Owner != "" && !runs
}

// withNetworkGroups returns the services that mount a volume, and those that must run beside them.
func withNetworkGroups(view state.Shared, volume string) (all []*model.Service) {
	for v := range view.ServicesByVolume(volume) {
		all = append(append(all, v), view.NetworkGroup(v)...)
	}
	return all
}

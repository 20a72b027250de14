package simulation

import (
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// drawOwner makes some new services sidecars: of a new service without data, or of an existing one.
func (d *driver) drawOwner(spec *model.ServiceSpec) {
	fits := func(o model.ServiceSpec) bool {
		return !o.Mode.IsJob() && o.Task.NetworkMode == "" && o.Replicas == spec.Replicas &&
			o.Task.Placement.Constraints == nil
	}
	if !d.hasSidecars || spec.Mode.IsJob() || spec.ChoosesAddresses() || d.leader() == nil || d.flag("no-owner", 3) {
		return
	}
	owner := *spec
	owner.Name = "vpn-" + spec.Name
	owner.Task.Mounts = nil
	owner.Task.Placement = model.Placement{}
	owner.Update.Order = pick(d, "order", model.StopFirst, model.StartFirst)
	others := filter(d.services(sharing), func(v model.Service) bool { return fits(v.Spec) })
	if _, taken := d.truth().ServiceByName(owner.Name); len(others) > 0 && d.flag("old-owner", 2) {
		owner = pickBy(d, "owner", others, func(v model.Service) string { return v.Spec.Name }).Spec
	} else if taken {
		return
	}
	d.store(&pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(owner)})
	spec.Task.NetworkMode = model.SidecarPrefix + owner.Name
	d.note("  %s is a sidecar of %s", spec.Name, owner.Name)
}

// refusedInGroup reports whether an action of edit is not possible for a sidecar, or for an owner.
func (d *driver) refusedInGroup(v model.Service, action string) bool {
	if v.Spec.Task.SidecarOf() != "" {
		return action == "scale"
	}
	removes := action == "rm" || action == "rename" || action == "redeploy"
	return removes && d.truth().Shared().Sidecars(&v) != nil
}

// freeGroups removes the constraints of services that share a network, because they may contradict each other. It
// uses the API, whose answer may warn that replicas now get a volume on each node.
func (d *driver) freeGroups() {
	truth := d.truth()
	for v := range truth.Services() {
		if !v.Removing && truth.Shared().NetworkGroup(&v) != nil && v.Spec.Task.Placement.Constraints != nil {
			v.Spec.Task.Placement.Constraints = nil
			d.succeeds(d.updateService(v))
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

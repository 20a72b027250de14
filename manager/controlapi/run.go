package controlapi

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// tieRun completes a new run with what the managers know of its service, or refuses it. It ignores other services.
func tieRun(v *state.State, run *model.Service) error {
	of := run.Spec.Task.RunOf
	if of == nil {
		return nil
	}
	service, err := found(v.FindService(string(of.Service)))
	if err != nil {
		return err
	}
	refuse := func(format string, args ...any) error {
		return status.Errorf(codes.FailedPrecondition, format, args...)
	}
	name := service.Spec.Name
	switch {
	case service.Spec.IsRun():
		return refuse("%s is a run itself: name its service, %s", name, service.Spec.Task.RunOf.Name)
	case !service.Spec.Mode.OwnsTasks():
		return refuse("service %s is external, and has no settings to run a command with: use `swarmnet run`", name)
	case v.Shared().NetworkGroup(&service) != nil:
		return refuse("service %s is or has a sidecar, whose network a run cannot share: use `swarmnet exec %[1]s`",
			name)
	}
	of.Service, of.Name = service.ID, name
	of.Labels, of.Global = service.Spec.Labels, service.Spec.Mode.PerNode()
	if node := nodeOfBinds(v, service); node != "" {
		placement := &run.Spec.Task.Placement
		placement.Constraints = append(placement.Constraints, "node.id=="+string(node))
	}
	if writer, reason := volumeplacement.WritersIn(v).Excluding(run); writer != nil {
		return refuse("a run cannot start beside service %s, because %s: use `swarmnet exec %[1]s`",
			writer.Spec.Name, reason)
	}
	return nil
}

// nodeOfBinds returns the node on which the first replica of a service writes to bind mounts, or "".
func nodeOfBinds(v *state.State, service model.Service) (node model.NodeID) {
	if binds.Written(service.Spec.Task) == nil || binds.Shared(service.Spec) {
		return ""
	}
	if slot, _ := v.Slot(service.ID, 1); slot.Node != "" {
		return slot.Node
	}
	var first uint32                                       // scaling down may have removed slot 1
	for t := range v.Shared().TasksByService(service.ID) { // by slot, and then by age
		if t.Slot != 0 && t.Node != "" && (first == 0 || t.Slot == first) {
			first, node = t.Slot, t.Node
		}
	}
	return node
}

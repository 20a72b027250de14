package stack

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/limits"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// companions returns the services that share volumes with a new one, directly or through each other. The managers need
// them to place its volumes, because depends_on may start it long before they are stored.
func companions(s *service, all []*service) (out []*pb.ServiceSpec) {
	if s.old != nil {
		return nil
	}
	found := map[*service]bool{s: true}
	for queue := s.Spec.Task.LocalVolumes(); len(queue) > 0 && len(out) < limits.Companions; queue = queue[1:] {
		same := func(u swarmnet.VolumeUse) bool { return u.Name == queue[0].Name }
		for _, o := range all {
			if found[o] || !slices.ContainsFunc(o.Spec.Task.LocalVolumes(), same) {
				continue
			}
			found[o] = true
			queue = append(queue, o.Spec.Task.LocalVolumes()...)
			out = append(out, wire.ServiceSpecToProto(swarmnet.ServiceSpec{
				Mode: o.Spec.Mode, Replicas: o.Spec.Replicas, Networks: o.Spec.Networks,
				Task: swarmnet.TaskSpec{
					Mounts: o.Spec.Task.Mounts, Placement: o.Spec.Task.Placement,
					Container: &swarmnet.Container{CDIDevices: o.Spec.Task.CDIDevices()},
				},
			}))
		}
	}
	return out[:min(len(out), limits.Companions)]
}

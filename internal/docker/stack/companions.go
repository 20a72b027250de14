package stack

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// companions returns the services that share volumes or a network with a new one, directly or through each other.
// The managers need them to place its volumes, because depends_on may start it long before they are stored.
func companions(s *service, all []*service) (out []*pb.ServiceSpec) {
	if s.old != nil {
		return nil
	}
	if s.Spec.Task.LocalVolumes() == nil {
		return nil
	}
	group := []*service{s}
	for i := 0; i < len(group) && len(group) <= limits.Companions; i++ {
		for _, o := range all {
			tied := shareVolume(group[i].Spec.Task, o.Spec.Task) || shareNetwork(group[i].Spec, o.Spec)
			if tied && !slices.Contains(group, o) {
				group = append(group, o)
			}
		}
	}
	ownersFirst := func(a, b *service) int { return cmp.Compare(a.Spec.Task.SidecarOf(), b.Spec.Task.SidecarOf()) }
	for _, o := range slices.SortedStableFunc(slices.Values(group[1:]), ownersFirst) {
		out = append(out, wire.ServiceSpecToProto(o.asCompanion()))
	}
	return out[:min(len(out), limits.Companions)]
}

func shareVolume(a, b swarmnet.TaskSpec) bool {
	return slices.ContainsFunc(a.LocalVolumes(), func(u swarmnet.VolumeUse) bool {
		return slices.ContainsFunc(b.LocalVolumes(), func(o swarmnet.VolumeUse) bool { return o.Name == u.Name })
	})
}

// asCompanion returns the settings that decide on a service's node. Only a new one has a name, for its sidecars.
func (s *service) asCompanion() swarmnet.ServiceSpec {
	t := s.Spec.Task
	spec := swarmnet.ServiceSpec{
		Mode: s.Spec.Mode, Replicas: s.Spec.Replicas, Networks: s.Spec.Networks,
		Task: swarmnet.TaskSpec{
			Mounts: t.Mounts, Placement: t.Placement, Resources: t.Resources, NetworkMode: t.NetworkMode,
			Container: &swarmnet.Container{CDIDevices: t.CDIDevices()},
		},
	}
	if s.old == nil {
		spec.Name = s.Spec.Name
	}
	return spec
}

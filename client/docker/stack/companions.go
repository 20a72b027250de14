package stack

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A new service is stored with its companions: the services that share volumes or a network namespace with it, directly
// or through each other. The managers need them to place its volumes, because depends_on may start it long before they
// are stored. Services with the same demands on a node tell the managers nothing new, so few stand for all of them.

// tie is a volume, or the network namespace of a service.
type tie struct{ volume, owner string }

func (s *service) namespace() tie { return tie{owner: cmp.Or(s.Spec.Task.SidecarOf(), s.Spec.Name)} }

func (s *service) ties() []tie {
	ties := []tie{s.namespace()}
	for _, u := range s.Spec.Task.LocalVolumes() {
		ties = append(ties, tie{volume: u.Name})
	}
	return ties
}

// companionIndex has the services that may be sent as companions, by their ties.
type companionIndex map[tie][]*service

func (p *Plan) indexCompanions() companionIndex {
	users := map[tie]int{}
	for _, s := range p.services {
		for _, t := range s.ties() {
			users[t]++
		}
	}
	// A copy on a node, or a service that is stored already, may draw the whole group to that node.
	for _, v := range p.copies {
		users[tie{volume: nameOf(v)}]++
	}
	for _, s := range p.cluster.services {
		for _, u := range s.Spec.Task.LocalVolumes() {
			users[tie{volume: u.Name}]++
		}
	}
	const mostAlike = 2 // so that each of them has another as its companion
	index, alike := companionIndex{}, map[string]int{}
	for _, s := range p.services {
		demands := s.demands(func(t tie) bool { return users[t] > 1 })
		alike[demands]++
		if alike[demands] <= mostAlike {
			for _, t := range s.ties() {
				index[t] = append(index[t], s)
			}
		}
	}
	return index
}

// demands returns a text that is the same for services that have the same effect on the node of their group.
func (s *service) demands(shared func(tie) bool) string {
	task := s.Spec.Task
	hasPeers := shared(s.namespace()) // their reservations add up
	unknownName := func(u model.VolumeUse) bool { return strings.Contains(u.Name, "{{") }
	if hasPeers || s.onLAN || slices.ContainsFunc(task.LocalVolumes(), unknownName) {
		return s.Spec.Name
	}
	volumes := only(task.LocalVolumes(), func(u model.VolumeUse) bool { return shared(tie{volume: u.Name}) })
	return fmt.Sprintf("%#v", []any{s.Spec.SpreadsVolumes(), volumes, task.Placement, task.CDIDevices(), binds.Paths(task)})
}

// of returns the companions of a service. If there are too many, it returns the closest ones.
func (index companionIndex) of(s *service) (out []*pb.ServiceSpec) {
	if s.old != nil || s.Spec.Task.LocalVolumes() == nil {
		return nil
	}
	group, member, followed := []*service{s}, map[*service]bool{s: true}, map[tie]bool{}
	for i := 0; i < len(group) && len(group) <= limits.Companions; i++ {
		for _, t := range only(group[i].ties(), func(t tie) bool { return !followed[t] }) {
			followed[t] = true
			for _, o := range index[t] {
				if !member[o] {
					member[o] = true
					group = append(group, o)
				}
			}
		}
	}
	ownersFirst := func(a, b *service) int { return cmp.Compare(a.Spec.Task.SidecarOf(), b.Spec.Task.SidecarOf()) }
	for _, o := range slices.SortedStableFunc(slices.Values(group[1:]), ownersFirst) {
		out = append(out, wire.ServiceSpecToProto(o.asCompanion()))
	}
	return out[:min(len(out), limits.Companions)]
}

// asCompanion returns the settings that decide on a service's node. Only a new one has a name, for its sidecars.
func (s *service) asCompanion() model.ServiceSpec {
	spec := placementOf(s.Spec)
	if s.old == nil {
		spec.Name = s.Spec.Name
	}
	return spec
}

// placementOf returns the settings that decide on a service's node.
func placementOf(s model.ServiceSpec) model.ServiceSpec {
	t := s.Task
	labels := map[string]string{}
	for _, label := range []string{compose.LabelStack, ownlabels.SharedBinds, ownlabels.RelativeBinds, ownlabels.PerNodeVolumes} {
		if value, ok := s.Labels[label]; ok {
			labels[label] = value
		}
	}
	return model.ServiceSpec{
		Mode: s.Mode, Replicas: s.Replicas, Networks: s.Networks, Labels: labels,
		Task: model.TaskSpec{
			Mounts: t.Mounts, Placement: t.Placement, Resources: t.Resources, NetworkMode: t.NetworkMode, NodeLoss: t.NodeLoss,
			Container: &model.Container{CDIDevices: t.CDIDevices(), Devices: t.Container.Devices},
		},
	}
}

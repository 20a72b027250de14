package stack

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The managers refuse a volume whose name another stack's key gives, too: see volumeplacement.CheckStackVolumes. This
// file adds two facts that they lack: whether a file has spelled the name out, and which stack has left a volume behind.

// borrowNamedVolumes removes the stack's label from the mounts that choose another stack's volume by `name:`. The
// managers then take them for external volumes.
func (p *Plan) borrowNamedVolumes() {
	p.stack.Services = slices.Clone(p.stack.Services)
	for i := range p.stack.Services {
		spec := &p.stack.Services[i].Spec
		spec.Task.Mounts = slices.Clone(spec.Task.Mounts)
		for j, m := range spec.Task.Mounts {
			isNamed := p.stack.NamedVolumes[m.Source] && dnsnames.IsAmbiguous(m.Source)
			if isNamed && dnsnames.ScopeOfVolume(m) != "" && p.borrows(spec.Name, m.Source) {
				options := *m.Volume
				options.Labels = maps.Clone(options.Labels)
				delete(options.Labels, compose.LabelStack)
				spec.Task.Mounts[j].Volume = &options
			}
		}
	}
}

// borrows reports whether a volume counts as another stack's for a service. A deployed mount stays as it is, because a
// change of its labels would replace the tasks.
func (p *Plan) borrows(service, volume string) (ofOther bool) {
	for _, s := range p.cluster.services {
		for _, m := range s.Spec.Task.Mounts {
			switch stack := dnsnames.ScopeOfVolume(m); {
			case m.Source != volume:
			case s.Spec.Name == service:
				return stack == ""
			case stack != "" && stack != p.stack.Name:
				ofOther = true
			}
		}
	}
	return ofOther
}

// checkLeftVolumes refuses a service that would get the data of another stack.
func (p *Plan) checkLeftVolumes(ctx context.Context, s *service, filled func() []*pb.ClusterVolume) {
	isSettled := func(m model.Mount) bool {
		return p.stack.NamedVolumes[m.Source] || slices.ContainsFunc(p.cluster.services, func(o ops.Service) bool {
			return mountsInStack(o.Spec, p.stack.Name, m.Source)
		})
	}
	mounts := slices.DeleteFunc(ambiguousMounts(s.Spec), isSettled)
	if len(mounts) == 0 {
		return
	}
	if err := checkCreators(ctx, p.client, mounts, filled()); err != nil {
		p.refuse(s.At("volumes"), "%v", err)
	}
}

// CheckLeftVolumes is the check of a deploy for one service of `docker stack deploy`: it returns an error if the service
// would get the data of another stack.
func CheckLeftVolumes(ctx context.Context, c ops.Client, spec model.ServiceSpec) error {
	isSettled := func(m model.Mount) bool {
		users, err := c.Services(ctx, &pb.Selector{MountSources: []string{m.Source}})
		return err != nil || slices.ContainsFunc(users, func(o ops.Service) bool {
			return mountsInStack(o.Spec, Of(spec.Labels), m.Source)
		})
	}
	mounts := slices.DeleteFunc(ambiguousMounts(spec), isSettled)
	if len(mounts) == 0 {
		return nil
	}
	return checkCreators(ctx, c, mounts, (&Plan{client: c}).filledVolumes(ctx))
}

func mountsInStack(s model.ServiceSpec, stack, volume string) bool {
	return Of(s.Labels) == stack && slices.ContainsFunc(s.Task.Mounts, func(m model.Mount) bool { return m.Source == volume })
}

// ambiguousMounts returns the mounts of a stack's own volumes whose names another stack can give, too.
func ambiguousMounts(s model.ServiceSpec) []model.Mount {
	return only(s.Task.Mounts, func(m model.Mount) bool {
		name := m.Source
		if m.Anonymous() { // it is named after its service
			name = s.Name
		}
		return dnsnames.ScopeOfVolume(m) != "" && dnsnames.IsAmbiguous(name)
	})
}

// checkCreators returns an error if another stack has created one of the filled copies of some mounts. Only the nodes
// have the labels of volumes. A node that does not answer refuses nothing, because the volume is most likely the
// stack's own.
func checkCreators(ctx context.Context, c ops.Client, mounts []model.Mount, filled []*pb.ClusterVolume) error {
	nodes, copies := map[model.NodeID]bool{}, map[string]bool{}
	for _, v := range filled {
		_, isAnonymous := volumename.AnonymousIn(model.TaskSpec{Mounts: mounts}, nameOf(v))
		isNamed := slices.ContainsFunc(mounts, func(m model.Mount) bool { return m.Source == nameOf(v) })
		if isNamed || isAnonymous && !v.GetCopy().GetReport().GetPristine() {
			node := model.NodeID(v.GetCopy().GetNode())
			nodes[node], copies[model.VolumeCopyID(nameOf(v), node)] = true, true
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	answers, _ := c.VolumesByNode(ctx, func(n ops.Node) bool { return nodes[n.ID] && isReady(&n) })
	for _, a := range answers {
		for _, v := range a.Value {
			creator := dnsnames.ScopeOf(v.GetName(), v.GetOptions().GetLabels())
			isOthers := creator != "" && creator != dnsnames.ScopeOfVolume(mounts[0])
			if isOthers && copies[model.VolumeCopyID(v.GetName(), a.ID)] {
				return fmt.Errorf("volume %s on %s has the data of stack %s: "+
					"use another key or stack name, or declare the volume external to share it", v.GetName(), a.Node, creator)
			}
		}
	}
	return nil
}

package stack

import (
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/docker/compose"
	"github.com/swarmnet/swarmnet/internal/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// planCompose lets the services keep their data as in Compose, or warns that they no longer do.
func (p *Plan) planCompose(ctx context.Context) {
	if !p.stack.Compose {
		had := func(s *service) bool { return s.old != nil && ownlabels.AsCompose(s.old.Spec) }
		if i := slices.IndexFunc(p.services, had); i >= 0 {
			p.warn(p.services[i].Place, "the last deploy had --compose: without it, services may leave the data of "+
				"their binds behind, and anonymous volumes start empty; a deploy with --compose returns to that data")
		}
		return
	}
	if len(p.refusals) > 0 { // the images are not resolved
		return
	}
	images, filled := p.imageVolumes(ctx), p.filledVolumes(ctx)
	for i, s := range p.services {
		s.Spec.Labels = maps.Clone(s.Spec.Labels)
		s.Spec.Labels[ownlabels.Compose] = "true"
		s.moved = slices.Contains(p.moved, s.Spec.Name)
		if s.Spec.Mode.IsJob() { // a change of its tasks would run it again
			s.keepTasksIfUnchanged(p.written[i].Spec.Task)
			continue
		}
		if followsData(s.Spec) && !binds.Shared(s.Spec) && binds.Written(s.Spec.Task) != nil {
			s.Spec.Task.NodeLoss.Action = swarmnet.NodeLossWait
		}
		p.nameVolumes(s, p.written[i].Spec.Task, images[s.Spec.Task.Image()])
		p.tellOfOldVolumes(s, filled)
		p.tellOfProjectVolumes(s, filled)
	}
}

// WasCompose reports whether a service of some files was last deployed with --compose. If the stack has none of them
// yet, its other services decide.
func WasCompose(ctx context.Context, c ops.Client, name string, files []compose.Source) (bool, error) {
	all, err := c.Services(ctx)
	deciding := only(all, func(s ops.Service) bool { return Of(s.Spec.Labels) == name })
	hadFlag := func(s ops.Service) bool { return ownlabels.AsCompose(s.Spec) }
	if !slices.ContainsFunc(deciding, hadFlag) {
		return false, err
	}
	names := compose.ServiceNames(files, name)
	if own := only(deciding, func(s ops.Service) bool { return slices.Contains(names, s.Spec.Name) }); len(own) > 0 {
		deciding = own
	}
	return slices.ContainsFunc(deciding, hadFlag), err
}

// keepTasksIfUnchanged leaves the tasks of a service as they are, if only the rules for data would replace them. It
// reports whether it does. written is the task as the files have it.
func (s *service) keepTasksIfUnchanged(written swarmnet.TaskSpec) bool {
	if s.old == nil {
		return false
	}
	was := s.old.Spec
	same := s.Spec
	ofFiles := only(was.Task.Placement.Constraints, func(c string) bool {
		return !strings.HasPrefix(c, "node.id!=") || slices.Contains(written.Placement.Constraints, c)
	})
	if slices.Equal(ofFiles, written.Placement.Constraints) {
		same.Task.Placement.Constraints = was.Task.Placement.Constraints
	}
	if was.Task.NodeLoss == written.NodeLoss {
		same.Task.NodeLoss = written.NodeLoss
	}
	same.Task.Mounts = slices.Clone(same.Task.Mounts)
	for i, m := range same.Task.Mounts {
		if old, _ := bindOf(was, m.Source); old.CreateSource {
			same.Task.Mounts[i].CreateSource = true
		}
	}
	if replacesTasks(was, same) {
		return false
	}
	s.Spec = same
	s.moved = false
	if binds.Node(same) == "" {
		delete(s.Spec.Labels, labelBindNode)
	}
	return true
}

func replacesTasks(a, b swarmnet.ServiceSpec) bool {
	part := func(s swarmnet.ServiceSpec) proto.Message {
		ports := state.HostPorts(s.Ports)
		return wire.ServiceSpecToProto(swarmnet.ServiceSpec{Task: s.Task, Networks: s.Networks, Ports: ports})
	}
	return !proto.Equal(part(a), part(b)) || state.PublishesIngress(a) != state.PublishesIngress(b)
}

package stack

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// planData lets the services keep the data of their binds and anonymous volumes.
func (p *Plan) planData(ctx context.Context) {
	if len(p.refusals) > 0 { // the images are not resolved
		return
	}
	images, filled := p.imageVolumes(ctx), sync.OnceValue(func() []*pb.ClusterVolume { return p.filledVolumes(ctx) })
	for i, s := range p.services {
		written := p.written[i].Spec.Task
		s.Spec.Labels = maps.Clone(s.Spec.Labels)
		s.moved = slices.Contains(p.moved, s.Spec.Name)
		if s.Spec.Mode.IsJob() { // a change of its tasks would run it again
			s.keepTasksIfUnchanged(written)
			continue
		}
		p.nameVolumes(s, written, images[s.Spec.Task.Image()])
		// A service that another client or an older release has stored need not restart, because its node ties its tasks
		// to their binds. --compose does not rely on that.
		hadNoRule := s.old != nil && s.old.Spec.Task.NodeLoss == written.NodeLoss
		beginsToWait := hadNoRule && s.Spec.Task.NodeLoss != written.NodeLoss
		if beginsToWait && !s.moved && !p.stack.Compose {
			s.keepTasksIfUnchanged(written)
		}
		p.tellOfOldVolumes(s, filled)
		p.tellOfProjectVolumes(s, filled)
	}
}

// keepTasksIfUnchanged leaves the tasks of a service as they are, if only the rules for data would replace them. It
// reports whether it does. written is the task as the files have it.
func (s *service) keepTasksIfUnchanged(written model.TaskSpec) bool {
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

func replacesTasks(a, b model.ServiceSpec) bool {
	part := func(s model.ServiceSpec) proto.Message {
		ports := model.HostPorts(s.Ports)
		return wire.ServiceSpecToProto(model.ServiceSpec{Task: s.Task, Networks: s.Networks, Ports: ports})
	}
	return !proto.Equal(part(a), part(b)) || a.PublishesIngress() != b.PublishesIngress()
}

package stack

import (
	"context"
	"maps"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// planData lets the services keep the data of their binds and anonymous volumes.
func (p *Plan) planData(ctx context.Context) {
	if len(p.refusals) > 0 { // the images are not resolved
		return
	}
	p.readImageVolumes(ctx)
	filled := sync.OnceValue(func() []*pb.ClusterVolume { return p.filledVolumes(ctx) })
	for i, s := range p.services {
		s.Spec.Labels = maps.Clone(s.Spec.Labels)
		s.movesTo = p.moved[s.Spec.Name]
		if s.Spec.Mode.IsJob() { // a change of its tasks would run it again
			continue
		}
		p.nameVolumes(s, p.written[i].Spec.Task.Image())
		p.tellOfOldVolumes(s, filled)
		p.tellOfProjectVolumes(s, filled)
	}
	for _, s := range p.services {
		p.checkLeftVolumes(ctx, s, filled)
	}
}

func replacesTasks(a, b model.ServiceSpec) bool {
	part := func(s model.ServiceSpec) proto.Message {
		ports := model.HostPorts(s.Ports)
		return wire.ServiceSpecToProto(model.ServiceSpec{Task: s.Task, Networks: s.Networks, Ports: ports})
	}
	return !proto.Equal(part(a), part(b)) || a.PublishesIngress() != b.PublishesIngress()
}

package daemon

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// buildSteps returns the build history of an image. An image need not have a history, so each layer that the history
// leaves out gets a step, too.
func buildSteps(im containerd.Image) (steps []*pb.BuildStep) {
	layers := im.Layers
	for _, h := range im.Config.History {
		step := &pb.BuildStep{Command: h.CreatedBy, Comment: h.Comment}
		if h.Created != nil {
			step.Created = timestamppb.New(*h.Created)
		}
		if !h.EmptyLayer && len(layers) > 0 {
			step.Size, layers = layers[0].Size, layers[1:]
		}
		steps = append(steps, step)
	}
	for _, layer := range layers {
		steps = append(steps, &pb.BuildStep{Size: layer.Size})
	}
	return steps
}

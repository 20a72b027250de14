package agent

import (
	"context"

	capturekernel "github.com/swarmnet/swarmnet/doctor/capture/kernel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

type captures = capturekernel.Captures

// Capture returns the next packets of tasks and sandboxes of this node.
func (a *Agent) Capture(ctx context.Context, q *pb.CaptureQuestion) (*pb.CaptureAnswer, error) {
	return a.captures.Answer(ctx, q, func(id string) (string, error) {
		if path := a.netnsOf(model.TaskID(id)); path != "" {
			return path, nil
		}
		return "", capturekernel.ErrHostNetwork
	})
}

package agent

import (
	"context"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/capture/kernel"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

type captures = kernel.Captures

// Capture returns the next packets of tasks and sandboxes of this node.
func (a *Agent) Capture(ctx context.Context, q *pb.CaptureQuestion) (*pb.CaptureAnswer, error) {
	return a.captures.Answer(ctx, q, func(id string) (string, error) {
		t := a.runners.Wanted(swarmnet.TaskID(id))
		if t.Stack.Mode == swarmnet.ModeShared {
			t = a.runners.Wanted(t.Stack.Owner)
		}
		if t.Stack.Mode == swarmnet.ModeHost {
			return "", kernel.ErrHostNetwork
		}
		return a.parts.sandboxes.Path(string(t.ID)), nil
	})
}

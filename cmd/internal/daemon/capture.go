package daemon

import (
	"context"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor/capture"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s *localServer) Capture(req *pb.CaptureRequest, stream pb.Local_CaptureServer) error {
	a, err := s.d.awaitAgent(stream.Context())
	if err != nil {
		return err
	}
	ref := req.GetTarget()
	sb, err := s.findSandbox(a, ref)
	if err != nil || serviceOfTask(sb) == ref {
		sb, err = taskInSlot(a, ref)
	}
	if err != nil {
		return err
	}
	return capture.Run(stream.Context(), req, localCaptureTarget{s, a, sb.ID}, stream.Send)
}

// taskInSlot returns the running task with a name such as web.1. A service's name alone finds no task, because the user
// would take a capture of this node's tasks for one of the whole service.
func taskInSlot(a *agent.Agent, name string) (model.Sandbox, error) {
	for _, t := range a.FindTasks(name) {
		if t.State == model.SandboxRunning && strings.Contains(name, ".") {
			return t, nil
		}
	}
	return model.Sandbox{}, status.Errorf(codes.NotFound, "this node runs no task or container %.100q", name)
}

// localCaptureTarget is a task or sandbox of this node, as a capture.Target.
type localCaptureTarget struct {
	s  *localServer
	a  *agent.Agent
	id model.TaskID
}

// Nodes returns this node as the only one, or nil once the sandbox has ended. The node needs no id, because Ask ignores
// it. The channel for changes is always nil.
func (c localCaptureTarget) Nodes() (map[model.NodeID]capture.Node, <-chan struct{}) {
	sb, err := c.s.findSandbox(c.a, string(c.id))
	if err != nil || sb.State == model.SandboxExited {
		return nil, nil
	}
	self := capture.Node{Name: c.s.d.cfg.Hostname, Tasks: map[string]string{string(c.id): sb.Spec.Name}}
	return map[model.NodeID]capture.Node{"": self}, nil
}

func (c localCaptureTarget) Ask(ctx context.Context, _ model.NodeID, q *pb.CaptureQuestion) (*pb.CaptureAnswer, error) {
	return c.a.Capture(ctx, q)
}

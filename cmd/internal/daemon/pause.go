package daemon

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const freezeTimeout = 10 * time.Second

// freezerOf returns the cgroup that can freeze a running container. For other sandboxes, it returns the zero Freezer,
// which is never paused.
func freezerOf(sb model.Sandbox) cgroup.Freezer {
	if sb.State != model.SandboxRunning || sb.Spec.Task.Container == nil {
		return cgroup.Freezer{}
	}
	return cgroup.FreezerOf(sb.Status.PID, string(sb.ID))
}

func (s *localServer) PauseSandbox(ctx context.Context, req *pb.PauseSandboxRequest) (*pb.Sandbox, error) {
	_, sb, err := s.findRunningSandbox(ctx, req.GetRef())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, freezeTimeout)
	defer cancel()
	f, action := freezerOf(sb), "unpause"
	if req.GetPaused() {
		action = "pause"
	} else {
		// Wait for a freeze that is in progress, and hold back new ones until this call returns. Otherwise such a
		// freeze would undo the thaw.
		defer f.Postpone(ctx)()
	}
	switch {
	case sb.Spec.Task.Container == nil:
		err = errors.New("it is a host program: send it SIGSTOP or SIGCONT")
	case req.GetPaused() && f.Paused():
		err = errors.New("it is already paused")
	case req.GetPaused():
		err = f.Freeze(ctx)
	case !f.Paused():
		err = errors.New("it is not paused")
	default:
		err = f.Thaw()
	}
	if err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "cannot %s %s: %v", action, sb.Spec.Name, err)
	}
	s.d.local.Tell(local.Event{
		Kind: "sandbox", Action: action, ID: string(sb.ID), Name: sb.Spec.Name, Actor: "local", Sandbox: &sb,
	})
	return s.describeSandbox(ctx, string(sb.ID))
}

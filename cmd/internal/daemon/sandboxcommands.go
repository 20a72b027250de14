package daemon

import (
	"context"
	"errors"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (s *localServer) RestartSandbox(ctx context.Context, req *pb.StopSandboxRequest) (*pb.Sandbox, error) {
	if err := s.checkNotAdopted(req.GetRef()); err != nil {
		return nil, err
	}
	if err := s.checkNotServiceTask(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	grace, err := stopGrace(req)
	if err != nil {
		return nil, err
	}
	before, err := s.d.local.Read().Sandbox(req.GetRef())
	if err != nil {
		return nil, refusalToStatus(err)
	}
	if !before.Active() {
		return s.StartSandbox(ctx, &pb.ObjectRef{Ref: string(before.ID)})
	}
	env, _, err := s.d.localEnv(ctx)
	if err != nil {
		return nil, err
	}
	env.Busy = nil // do not check its ports: it holds them itself, and keeps them
	// A dry run refuses a bad request before the sandbox is drained.
	if _, _, err := s.d.local.Read().Restart(string(before.ID), req.GetSignal(), grace, env); err != nil {
		return nil, refusalToStatus(err)
	}
	s.drainSandbox(ctx, string(before.ID))
	_, err = s.updateState(ctx, func(st local.State) (next local.State, err error) {
		next, before, err = st.Restart(string(before.ID), req.GetSignal(), grace, env)
		return next, err
	})
	if err != nil {
		return nil, refusalToStatus(err)
	}
	// Wait for the next process. Run counts the starts, and before.Run is the count at the time of the request.
	err = s.awaitSandbox(ctx, before.ID, func(now local.Sandbox) bool {
		if now.Run == before.Run {
			return !now.Again // keep waiting, unless a stop has cancelled the pending restart
		}
		crashed := now.Run > before.Run+1 // the restart policy has started it once more
		return crashed || now.State == model.SandboxRunning || now.Status.State.Terminal()
	})
	if err != nil {
		return nil, err
	}
	if now := s.d.local.Read().Sandboxes[before.ID]; now.Run > before.Run && now.Status.State == model.TaskRejected {
		return nil, wire.Failed(now.Status.Why().Code, now.Status.Err)
	}
	return s.describeSandbox(ctx, string(before.ID))
}

// stopTask stops the process of a service's task. The service's restart policy then applies.
func (s *localServer) stopTask(ctx context.Context, a *agent.Agent, task model.Sandbox, req *pb.StopSandboxRequest,
) (*pb.Sandbox, error) {
	grace, err := stopGrace(req)
	if err == nil && task.State == model.SandboxRunning {
		err = a.StopTask(ctx, task, req.GetSignal(), grace)
	}
	if err != nil {
		return nil, err
	}
	return s.describeSandbox(ctx, string(task.ID))
}

// stopGrace checks the request and returns its grace period. A negative result stands for the sandbox's own.
func stopGrace(req *pb.StopSandboxRequest) (time.Duration, error) {
	if err := process.CheckSignal(req.GetSignal()); err != nil {
		return 0, badRequest(err)
	}
	g := req.GetGrace()
	if g == nil {
		return -1, nil
	}
	if g.CheckValid() != nil || g.AsDuration() < 0 {
		return 0, badRequest(errors.New("the time to wait before the kill cannot be negative"))
	}
	return g.AsDuration(), nil
}

func (s *localServer) SignalSandbox(ctx context.Context, req *pb.SignalSandboxRequest) (*pb.Sandbox, error) {
	if err := s.checkNotAdopted(req.GetRef()); err != nil {
		return nil, err
	}
	if err := process.CheckSignal(req.GetSignal()); err != nil || req.GetSignal() == "" {
		return nil, badRequest(errors.Join(err, errors.New("expected a signal")))
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	if own, err := s.d.local.Read().Sandbox(req.GetRef()); err == nil {
		if err := s.awaitSandbox(ctx, own.ID, func(now local.Sandbox) bool { return !now.Starting() }); err != nil {
			return nil, err
		}
	}
	sb, err := s.findSandbox(a, req.GetRef())
	if err != nil {
		return nil, err
	}
	if sb.State == model.SandboxRunning {
		err = s.sendSignal(ctx, sb, req.GetSignal())
	} else {
		err = status.Errorf(codes.FailedPrecondition, "container %s does not run: nobody is there to hear %s",
			sb.Spec.Name, req.GetSignal())
	}
	// A sandbox that waits for its restart has no process to signal. A stop signal then stops the sandbox instead.
	betweenRuns := err != nil && s.d.local.Read().Sandboxes[sb.ID].Active()
	if betweenRuns && isStopSignal(sb, req.GetSignal()) {
		return s.StopSandbox(ctx, &pb.StopSandboxRequest{Ref: string(sb.ID), Signal: req.GetSignal()})
	}
	if err != nil {
		return nil, err
	}
	return s.describeSandbox(ctx, string(sb.ID))
}

// isStopSignal reports whether a signal is meant to end a sandbox.
func isStopSignal(sb model.Sandbox, signal string) bool {
	return slices.Contains([]string{"SIGKILL", "SIGTERM", "SIGINT", "SIGQUIT", sb.Spec.Task.StopSignal}, signal)
}

// recordSignal records that one of the node's own sandboxes gets a signal. After a stop signal, the restart policy does
// not start it again. For any signal, it returns an error if the sandbox does not run.
func (s *localServer) recordSignal(sb model.Sandbox, name string) error {
	if _, own := s.d.local.Read().Sandboxes[sb.ID]; !own {
		return nil
	}
	_, err := s.d.local.Step(func(st local.State) (next local.State, err error) {
		next, _, err = st.Kill(string(sb.ID), isStopSignal(sb, name))
		return next, err
	})
	return err
}

func (s *localServer) RenameSandbox(ctx context.Context, req *pb.RenameSandboxRequest) (*pb.Sandbox, error) {
	if err := s.checkNotAdopted(req.GetRef()); err != nil {
		return nil, err
	}
	if err := s.checkNotServiceTask(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	env, a, err := s.d.localEnv(ctx)
	if err != nil {
		return nil, err
	}
	before := s.d.local.Read()
	_, sb, err := before.Rename(req.GetRef(), req.GetName(), env)
	if err == nil {
		err = s.announceName(ctx, a, sb.Sandbox)
	}
	if err != nil {
		return nil, refusalToStatus(err)
	}
	_, err = s.updateState(ctx, func(st local.State) (next local.State, err error) {
		next, _, err = st.Rename(string(sb.ID), req.GetName(), env)
		return next, err
	})
	if err != nil {
		if undoErr := s.announceName(context.WithoutCancel(ctx), a, before.Sandboxes[sb.ID].Sandbox); undoErr != nil {
			s.d.log.Warn("other nodes know a container by a refused name", "name", sb.Spec.Name, "err", undoErr)
		}
		return nil, refusalToStatus(err)
	}
	return s.describeSandbox(ctx, string(sb.ID))
}

// announceName tells the managers the name of a sandbox, if it has an endpoint on a network of the cluster.
func (s *localServer) announceName(ctx context.Context, a *agent.Agent, sb model.Sandbox) error {
	for _, att := range s.clusterAttachments(sb) {
		if !a.LacksEndpoint(sb.ID, att.Network) {
			_, err := a.Rename(ctx, sb.ID, sb.Spec.Name, sb.Spec.Task.Hostname, att, requestedService(sb.Spec))
			return err // all its endpoints share the name
		}
	}
	return nil
}

func (s *localServer) Top(ctx context.Context, req *pb.ObjectRef) (*pb.TopResponse, error) {
	a, sb, err := s.findRunningSandbox(ctx, req.GetRef())
	if err != nil {
		return nil, err
	}
	procs, err := a.Processes(sb.ID)
	if err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	resp := &pb.TopResponse{}
	for _, p := range procs {
		name := strconv.FormatUint(uint64(p.UID), 10)
		if u, err := user.LookupId(name); err == nil {
			name = u.Username
		}
		resp.Processes = append(resp.Processes, &pb.Process{
			Pid: int32(p.PID), Parent: int32(p.Parent), User: name, Started: timestamppb.New(p.Started), Cpu: durationpb.New(p.CPU),
			Memory: p.Memory, Command: strings.ToValidUTF8(p.Command, "\uFFFD"),
		})
	}
	return resp, nil
}

package daemon

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s *localServer) UpdateSandbox(ctx context.Context, req *pb.UpdateSandboxRequest) (*pb.Sandbox, error) {
	if err := s.checkNotAdopted(req.GetRef()); err != nil {
		return nil, err
	}
	if task, a, _ := s.findServiceTask(ctx, req.GetRef()); a != nil { // it is a task of a service
		return nil, status.Errorf(codes.FailedPrecondition,
			"%s is a task of service %s: use `swarmnet service update %[2]s`", task.Spec.Name, serviceOfTask(task))
	}
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	sb, err := s.applyUpdate(ctx, a, req)
	if err != nil {
		return nil, err
	}
	s.d.local.Tell(local.Event{
		Kind: "sandbox", Action: "update", ID: string(sb.ID), Name: sb.Spec.Name, Actor: "local", Sandbox: &sb.Sandbox,
	})
	if cmp.Or(req.NanoCpus, req.MemoryBytes, req.Pids) != nil {
		if err := s.setLimitsAfterStart(ctx, a, sb); err != nil {
			return nil, status.Errorf(codes.FailedPrecondition,
				"the limits of %s were saved, but may only apply from its next start: %v", sb.Spec.Name, err)
		}
	}
	return s.describeSandbox(ctx, string(sb.ID))
}

// applyUpdate updates a sandbox's limits and restart policy. It changes the kernel before the state, so that limits
// which the kernel refuses are not stored.
func (s *localServer) applyUpdate(ctx context.Context, a *agent.Agent, req *pb.UpdateSandboxRequest) (local.Sandbox, error) {
	s.d.updateLock.Lock()
	defer s.d.updateLock.Unlock()
	before, err := s.d.local.Read().Sandbox(req.GetRef())
	if err != nil {
		return before, refusalToStatus(err)
	}
	spec, err := updatedSpec(before.Spec, req)
	if err != nil {
		return before, badRequest(err)
	}
	var sb local.Sandbox
	store := func(st local.State) (next local.State, err error) {
		next, sb, err = st.Update(string(before.ID), spec, time.Now())
		return next, err
	}
	if _, err := store(s.d.local.Read()); err != nil { // a dry run
		return before, refusalToStatus(err)
	}
	if err := a.SetLimits(before.ID, spec.Task.Resources.Limits); err != nil {
		return before, status.Errorf(codes.FailedPrecondition, "cannot update %s: %v", before.Spec.Name, err)
	}
	if _, err := s.updateState(ctx, store); err != nil {
		_ = a.SetLimits(before.ID, before.Spec.Task.Resources.Limits) // the first error matters more
		return before, refusalToStatus(err)
	}
	return sb, nil
}

func updatedSpec(old model.SandboxSpec, req *pb.UpdateSandboxRequest) (spec model.SandboxSpec, err error) {
	spec = old
	limits := &spec.Task.Resources.Limits
	limits.NanoCPUs = cmp.Or(req.NanoCpus, wrapperspb.UInt64(limits.NanoCPUs)).GetValue()
	limits.MemoryBytes = cmp.Or(req.MemoryBytes, wrapperspb.UInt64(limits.MemoryBytes)).GetValue()
	limits.Pids = cmp.Or(req.Pids, wrapperspb.UInt64(limits.Pids)).GetValue()
	if req.GetRestart() != "" {
		spec.Task.Restart, spec.StartWithDaemon, err = parse.Restart(req.GetRestart())
		spec.Task.Restart.Delay = old.Task.Restart.Delay
	}
	spec.DockerForm = dockerspec.UpdatedForm(old, spec, req.GetDockerForm())
	return spec, err
}

// setLimitsAfterStart sets the limits of a process that was starting during an update, and may have got the old ones.
func (s *localServer) setLimitsAfterStart(ctx context.Context, a *agent.Agent, sb local.Sandbox) error {
	if time.Until(sb.NotBefore) > time.Second {
		return nil // its next start has not begun
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), applyTimeout)
	defer cancel()
	err := s.awaitSandbox(ctx, sb.ID, func(now local.Sandbox) bool {
		return now.State == model.SandboxRunning || now.Run != sb.Run || !now.Active()
	})
	if err != nil {
		return err
	}
	s.d.updateLock.Lock()
	defer s.d.updateLock.Unlock()
	now, exists := s.d.local.Read().Sandboxes[sb.ID]
	if !exists {
		return nil
	}
	return a.SetLimits(sb.ID, now.Spec.Task.Resources.Limits)
}

package daemon

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/model"
)

// An external service has no tasks of its own. Containers join it by naming it in a label.

// requestedService returns the external service in the sandbox's label, which the sandbox should join, or "".
func requestedService(spec model.SandboxSpec) string { return spec.Task.Labels[agent.LabelService] }

func notJoinedError(spec model.SandboxSpec) error {
	return status.Errorf(codes.FailedPrecondition, "container %s is to join service %s, as its label %s says, and is on none of that service's networks: give --network with one of them, or leave the label out",
		spec.Name, requestedService(spec), agent.LabelService)
}

// rejoinService lets a sandbox join its service again before it starts, because the service may have been created
// again. If no manager answers or the node has left the cluster, the sandbox starts without its service.
func (s *localServer) rejoinService(ctx context.Context, ref string) error {
	sb, err := s.d.local.Read().Sandbox(ref)
	// There is nothing to join if the sandbox runs already, names no service, or is in no cluster.
	if err != nil || sb.Active() || requestedService(sb.Spec) == "" || s.d.currentMember() == nil {
		return nil // the start reports any error
	}
	env, a, err := s.d.localEnv(ctx)
	if err != nil {
		return err
	}
	spec := sb.Spec
	spec.Networks = slices.Clone(spec.Networks) // attachClusterNetworks changes them
	_, joinedService, err := s.attachClusterNetworks(ctx, a, sb.ID, &spec, &env)
	switch {
	case status.Code(err) == codes.Unavailable:
		s.d.log.Warn("a sandbox starts, and no manager can say whether it is part of its service", "sandbox", spec.Name, "service", requestedService(spec), "err", err)
		return nil
	case err != nil:
		return refusalToStatus(err)
	case !joinedService:
		return notJoinedError(spec)
	}
	return nil
}

// drainSandbox waits until no node sends the sandbox new connections of the service that it has joined. Without a
// service, it returns at once.
func (s *localServer) drainSandbox(ctx context.Context, ref string) {
	sb, err := s.d.local.Read().Sandbox(ref)
	if err != nil || requestedService(sb.Spec) == "" {
		return
	}
	if a, err := s.d.awaitAgent(ctx); err == nil {
		a.Drain(ctx, sb.ID)
	}
}

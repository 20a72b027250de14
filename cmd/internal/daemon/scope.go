package daemon

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/model"
)

// A node checks the certificates for stacks itself, because the managers relay its calls as opaque bytes.

// findSandboxToEnter is findSandbox for a call that gets the rights of the container's processes.
func (s *localServer) findSandboxToEnter(ctx context.Context, a *agent.Agent, ref string) (model.Sandbox, error) {
	sb, err := s.findSandbox(a, ref)
	h := rpcauth.Holder(ctx)
	if err != nil || h == nil {
		return sb, err
	}
	if err := checkOwnTask(ctx, sb); err != nil {
		return sb, err
	}
	err = h.CheckTask(serviceOfTask(sb), sb.Spec.Task, networksOf(sb, a.Assigned()))
	if err != nil {
		err = fmt.Errorf("task %s cannot be entered, because %w", sb.Spec.Name, err)
	}
	return sb, rpcauth.Denied(err)
}

// checkOwnTask refuses a container that is no task of the caller's stacks.
func checkOwnTask(ctx context.Context, sb model.Sandbox) error {
	if h := rpcauth.Holder(ctx); h != nil && sb.ServiceID == "" {
		return status.Errorf(codes.PermissionDenied,
			"%s is no task of a stack, so the certificate %s cannot use it: that needs the role admin", sb.Spec.Name, h.Name)
	}
	return rpcauth.CheckOwn(ctx, "service", serviceOfTask(sb))
}

// networksOf returns the networks that a task reaches, but for that of the routing mesh. A network that the cluster does
// not have is zero.
func networksOf(sb model.Sandbox, set model.AssignmentSet) (networks []model.Network) {
	if sb.State == model.SandboxExited {
		return nil
	}
	t, isAssigned := set.Tasks[sb.ID]
	if t.Owner != "" {
		t, isAssigned = set.Tasks[t.Owner]
	}
	isOnBridge := len(t.Networks) == 0 && t.Spec.NetworkMode == ""
	if !isAssigned || isOnBridge {
		return []model.Network{{}}
	}
	for _, a := range t.Attachments() {
		if n := set.Networks[a.Network]; !n.Spec.Ingress {
			networks = append(networks, n)
		}
	}
	return networks
}

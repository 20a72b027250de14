package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/model"
)

// The command that starts a standalone container usually asks the managers for its endpoints first. That does not
// happen if the container starts with the daemon, or while no manager answers. It may then lack an endpoint, because a
// stopped container can lose its address to another. The agent requests such endpoints later.

// LacksEndpoint reports whether the managers are known to have no endpoint for a sandbox on a network of the cluster.
// That is only known if the assignments are live: from a manager, and not from the disk.
func (a *Agent) LacksEndpoint(id model.TaskID, network model.NetworkID) bool {
	assignments, _ := a.currentAssignments()
	on := func(att model.NetworkAttachment) bool { return att.Network == network }
	return assignments.Live && !slices.ContainsFunc(assignments.Set.Tasks[id].Networks, on)
}

// requestEndpoints asks for the endpoints that starting sandboxes lack. planOnce calls it regularly, and only one round
// runs at a time.
func (a *Agent) requestEndpoints(ctx context.Context, wg *sync.WaitGroup) {
	if !a.inCluster() || a.cfg.Local == nil || !a.requestingEndpoints.CompareAndSwap(false, true) {
		return
	}
	wg.Go(func() {
		defer a.requestingEndpoints.Store(false)
		state := a.cfg.Local.Read()
		for _, sb := range state.Sandboxes {
			// The endpoints of an adopted sandbox are requested by the container engine that has created it.
			starting := sb.Wanted && sb.State == model.SandboxCreated && sb.Adoption == nil
			for _, att := range sb.Spec.Networks {
				_, isLocalNetwork := state.Networks[att.Network]
				if starting && !isLocalNetwork && a.LacksEndpoint(sb.ID, att.Network) {
					a.requestEndpoint(ctx, sb, att)
				}
			}
		}
	})
}

// requestEndpoint asks for one endpoint. If the managers refuse it, the sandbox's current run fails with their reason.
// If they are unavailable, a later round asks again.
func (a *Agent) requestEndpoint(ctx context.Context, sb local.Sandbox, att model.NetworkAttachment) {
	_, err := a.Attach(ctx, sb.ID, sb.Spec.Name, sb.Spec.Task.Hostname, att, sb.Spec.Task.Labels[LabelService])
	if err == nil || ctx.Err() != nil || status.Code(err) == codes.Unavailable {
		return
	}
	rejected := model.TaskStatus{State: model.TaskRejected, Err: status.Convert(err).Message()}
	_, err = a.cfg.Local.Step(func(s local.State) (local.State, error) {
		return s.Report(sb.ID, sb.Run, rejected, time.Now()), nil
	})
	if err != nil {
		a.cfg.Logger.Warn("cannot save that a container did not start", "container", sb.Spec.Name, "err", err)
	}
}

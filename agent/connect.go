package agent

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/runner"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// The daemon uses these methods to connect a standalone container, which the API calls a sandbox, to the cluster's
// networks and external services. It also uses them to connect a single task of a service to a further network.

// Attach asks the managers for an endpoint for a sandbox of this node on a network of the cluster. If service is not
// empty, the sandbox becomes a member of that external service.
func (a *Agent) Attach(ctx context.Context, id model.TaskID, name, hostname string, att model.NetworkAttachment,
	service string) (session.Attachment, error) {
	return a.session.Attach(ctx, id, name, hostname, att, service)
}

// Detach releases such an endpoint. If network is empty, it releases all endpoints of the sandbox.
func (a *Agent) Detach(ctx context.Context, id model.TaskID, network model.NetworkID) error {
	if !a.inCluster() {
		return nil
	}
	return a.session.Detach(ctx, id, network)
}

// WaitApplied blocks until a change of a sandbox's networks has been applied, or until the sandbox has ended or should
// end. since is the time of the change. If a driver refuses it, the error is a *driver.Refusal.
func (a *Agent) WaitApplied(ctx context.Context, id model.TaskID, since time.Time) error {
	return a.awaitNetwork(ctx, id, func(t desired.Task) bool { return !t.Meta.UpdatedAt.Before(since) })
}

// WaitConnected blocks until a service's task has been connected to a network or, if on is false, disconnected from it.
func (a *Agent) WaitConnected(ctx context.Context, id model.TaskID, network model.NetworkID, on bool) error {
	return a.awaitNetwork(ctx, id, func(t desired.Task) bool {
		return slices.ContainsFunc(t.Endpoints, func(ep model.PeerEndpoint) bool { return ep.Network == network }) == on
	})
}

// awaitNetwork blocks until the desired state of a task includes a change, as hasChange tells, and has been applied.
func (a *Agent) awaitNetwork(ctx context.Context, id model.TaskID, hasChange func(desired.Task) bool) error {
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for {
		if ok, err := a.networkApplied(id, hasChange); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

func (a *Agent) networkApplied(id model.TaskID, hasChange func(desired.Task) bool) (bool, error) {
	applied, known, err := a.runners.NetworkApplied(id, hasChange)
	if !known { // it has no runner: an active sandbox will get one, and otherwise there is nothing to wait for
		return a.cfg.Local == nil || !a.cfg.Local.Read().Sandboxes[id].Active(), nil
	}
	return applied, err
}

// Drain removes a sandbox of this node from the service that it has joined, for new connections on every node. It
// returns when the sandbox may be stopped. This is when all nodes have acknowledged the change or, if no manager can
// be reached, when gossip has had enough time. The sandbox rejoins the service at its next start.
func (a *Agent) Drain(ctx context.Context, id model.TaskID) {
	if !a.inCluster() || a.cfg.Local == nil {
		return
	}
	hasJoinedService := a.Assigned().Tasks[id].Member != ""
	if !hasJoinedService || a.cfg.Local.Read().Sandboxes[id].State != model.SandboxRunning {
		return
	}
	if _, err := a.cfg.Local.Step(func(s local.State) (local.State, error) { return s.Drain(id), nil }); err != nil {
		a.cfg.Logger.Warn("cannot save that a sandbox drains", "sandbox", model.ShortID(id), "err", err)
	}
	unacknowledged, err := a.session.Drain(ctx, id)
	switch {
	case err != nil:
		a.cfg.Logger.Warn("no manager acknowledges that a sandbox drains: other nodes learn it by gossip",
			"sandbox", model.ShortID(id), "err", err)
		wake.Sleep(ctx, runner.GossipTime)
	case len(unacknowledged) > 0:
		a.cfg.Logger.Warn("a sandbox is stopped without being drained everywhere", "sandbox", model.ShortID(id),
			"no answer from", strings.Join(unacknowledged, ", "))
	}
}

package dispatcher

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// openSession records a session in the state. It returns the node's epoch, which counts the starts of its agent.
func openSession(ctx context.Context, cfg Config, open state.OpenSession) (uint64, error) {
	open.Manager = cfg.Self
	// The description comes from the node and is replicated, so its lists are bounded.
	desc := &open.Description
	desc.Routes = desc.Routes[:min(len(desc.Routes), 2*ipam.MostRoutes)] // for two families; agents do not report more
	invalid := func(name string) bool { return model.ValidateCDIDevice(name) != nil }
	desc.CDIDevices = slices.DeleteFunc(desc.CDIDevices[:min(len(desc.CDIDevices), model.MaxCDIDevices)], invalid)
	desc.Links, desc.Parents = limits.Links(desc.Links, desc.Parents) // the interfaces for macvlan networks
	if desc.FeatureLevel < version.MinLevel {
		return 0, refuseOldNode(ctx, cfg, open)
	}
	results, err := cfg.Backend.Propose(ctx, nodeActor(open.Node), open)
	if err != nil {
		return 0, err
	}
	if r := results[0].Err; r != nil {
		return 0, status.Errorf(codes.PermissionDenied, "the session is refused: %s", r.Message)
	}
	return results[0].Epoch, nil
}

// refuseOldNode returns the refusal of a node whose version is too old. Admins learn the reason from the node's stored
// description. If that has another level, as after a downgrade, one log entry opens a session and closes it again.
func refuseOldNode(ctx context.Context, cfg Config, open state.OpenSession) error {
	n, _ := cfg.Backend.View().Node(open.Node)
	if n.Description.FeatureLevel != open.Description.FeatureLevel {
		describe := state.OpenSession{Node: n.ID, Manager: cfg.Self, Description: open.Description}
		end := state.CloseSession{Node: n.ID, Manager: cfg.Self, Epoch: n.Epoch}
		if _, err := cfg.Backend.Propose(ctx, nodeActor(n.ID), describe, end); err != nil {
			return err
		}
	}
	refusal := version.CheckDaemon("node "+n.Name(), open.Description.FeatureLevel)
	return status.Error(codes.FailedPrecondition, refusal.Error())
}

package manager

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// whyNotOutbound returns the reason why no outbound-only node can join with a role, or "".
func whyNotOutbound(v *state.State, role swarmnet.Role) string {
	if role == swarmnet.RoleManager {
		return "a manager must accept connections: use the token for workers"
	}
	for n := range v.Nodes() {
		if n.Status.State != swarmnet.NodeUnknown && n.Description.FeatureLevel < swarmnet.OutboundLevel {
			return "the swarmnet of node " + n.Name() + " is too old: upgrade it"
		}
	}
	switch c, _ := v.Cluster(); {
	case v.Level() < swarmnet.OutboundLevel:
		return "the cluster's feature level is too low: finish its upgrade"
	case c.Spec.Encryption.All && !v.EncryptsAll():
		return "the networks are not encrypted yet: `swarmnet cluster update --encrypt-all` on a manager waits for that"
	case !c.Spec.Encryption.All:
		return "all networks must be encrypted: run `swarmnet cluster update --encrypt-all` on a manager"
	}
	return ""
}

// checkBesideOutbound refuses a joining node whose version would not reach the outbound-only nodes.
func checkBesideOutbound(v *state.State, level uint32) error {
	for n := range v.Shared().Nodes() {
		if n.Description.OutboundOnly && level < swarmnet.OutboundLevel {
			return status.Errorf(codes.FailedPrecondition,
				"this swarmnet is too old to reach the outbound-only node %s: upgrade it", n.Name())
		}
	}
	return nil
}

package manager

import (
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// whyNotOutbound returns the reason why no outbound-only node can join with a role, or "".
func whyNotOutbound(v *state.State, role model.Role) string {
	if role == model.RoleManager {
		return "a manager must accept connections: use the token for workers"
	}
	switch c, _ := v.Cluster(); {
	case c.Spec.Encryption.All && !v.EncryptsAll():
		return "the networks are not encrypted yet: `swarmnet cluster update --encrypt-all` on a manager waits for that"
	case !c.Spec.Encryption.All:
		return "all networks must be encrypted: run `swarmnet cluster update --encrypt-all` on a manager"
	}
	return ""
}

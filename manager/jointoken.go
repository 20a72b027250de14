package manager

import (
	"crypto/subtle"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// checkToken returns the role in which a node may join with a token, and the token's id if it is a limited one.
func checkToken(v *state.State, token ca.Token, node model.NodeID) (role model.Role, limited string, err error) {
	cluster, _ := v.Cluster()
	if role, ok := ca.RoleOf(cluster, token); ok {
		return role, "", nil
	}
	hash := ca.HashSecret(token.Secret)
	for _, t := range cluster.LimitedTokens {
		if subtle.ConstantTimeCompare(hash, t.SecretHash) != 1 || token.Digest != t.Digest {
			continue
		}
		if n, known := v.Node(node); known && n.Role == t.Role {
			t.MaxUses = 0 // a repeated request is no further use
		}
		if r := state.CheckToken(cluster, t, time.Now()); r != nil {
			return 0, "", status.Error(codes.PermissionDenied, r.Message)
		}
		return t.Role, t.ID, nil
	}
	return 0, "", status.Error(codes.PermissionDenied, "the join token is not valid: it was rotated, removed or "+
		"mistyped; `swarmnet cluster join-token` on a manager prints the current one")
}

// joinCommand returns the command that adds a node. limited is the result of checkToken.
func joinCommand(limited string, n model.Node) state.Command {
	if limited == "" {
		return state.CreateNode{Node: n}
	}
	return state.UseToken{ID: limited, Node: n}
}

package rpcauth

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ca"
	"github.com/swarmnet/swarmnet/internal/testing/secrettest"
)

type allHave swarmnet.AdminRole

func (r allHave) RoleOf(context.Context, ca.Peer) (swarmnet.AdminRole, error) {
	return swarmnet.AdminRole(r), nil
}

func (allHave) Changed() <-chan struct{} { return nil }

func TestOnlyTheRoleReadOnlyGetsNoSecret(t *testing.T) {
	var peer ca.Peer
	peer.Kind, peer.Until = ca.KindAdmin, time.Now().Add(time.Hour)
	for _, role := range []swarmnet.AdminRole{swarmnet.AdminReadOnly, swarmnet.AdminOperator} {
		for _, c := range secrettest.Cases(secrettest.Messages()...) {
			err := Guard{Admins: allHave(role)}.release(t.Context(), peer, "", c.Message)
			if err != nil || secrettest.Shows(fmt.Sprint(c.Message)) == (role == swarmnet.AdminReadOnly) {
				t.Errorf("%s: the role %s gets %v, %v", c.Path, role, c.Message, err)
			}
		}
	}
}

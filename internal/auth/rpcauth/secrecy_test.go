package rpcauth

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/secrettest"
	"github.com/swarmnet/swarmnet/model"
)

type allHave model.AdminRole

func (r allHave) RoleOf(context.Context, ca.Peer) (model.AdminRole, error) {
	return model.AdminRole(r), nil
}

func (allHave) Changed() <-chan struct{} { return nil }

func TestOnlyTheRoleReadOnlyGetsNoSecret(t *testing.T) {
	var peer ca.Peer
	peer.Kind, peer.Until = ca.KindAdmin, time.Now().Add(time.Hour)
	for _, role := range []model.AdminRole{model.AdminReadOnly, model.AdminOperator} {
		for _, c := range secrettest.Cases(secrettest.Messages()...) {
			err := Guard{Admins: allHave(role)}.release(t.Context(), peer, "", c.Message)
			if err != nil || secrettest.Shows(fmt.Sprint(c.Message)) == (role == model.AdminReadOnly) {
				t.Errorf("%s: the role %s gets %v, %v", c.Path, role, c.Message, err)
			}
		}
	}
}

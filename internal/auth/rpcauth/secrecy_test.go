package rpcauth

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/secrettest"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

type allHave model.AdminRights

func (r allHave) RightsOf(context.Context, ca.Peer) (model.AdminRights, error) {
	return model.AdminRights(r), nil
}

func (allHave) Changed() <-chan struct{} { return nil }

func TestStackCertificateGetsNoSecretOutsideItsStacks(t *testing.T) {
	var peer ca.Peer
	peer.Kind, peer.Until = ca.KindAdmin, time.Now().Add(time.Hour)
	g := Guard{Admins: allHave{Scope: &model.StackScope{Stacks: []string{"*"}}}}
	for _, c := range secrettest.Cases(secrettest.Messages()...) {
		_, isCheckedByMethod := c.Message.(*pb.PreparedExec)
		err := g.release(t.Context(), peer, "", c.Message)
		if err != nil || secrettest.Shows(fmt.Sprint(c.Message)) != isCheckedByMethod {
			t.Errorf("%s: it gets %v, %v", c.Path, c.Message, err)
		}
	}
}

func TestOnlyTheRoleReadOnlyGetsNoSecret(t *testing.T) {
	var peer ca.Peer
	peer.Kind, peer.Until = ca.KindAdmin, time.Now().Add(time.Hour)
	for _, role := range []model.AdminRole{model.AdminReadOnly, model.AdminOperator} {
		for _, c := range secrettest.Cases(secrettest.Messages()...) {
			err := Guard{Admins: allHave{Role: role}}.release(t.Context(), peer, "", c.Message)
			if err != nil || secrettest.Shows(fmt.Sprint(c.Message)) == (role == model.AdminReadOnly) {
				t.Errorf("%s: the role %s gets %v, %v", c.Path, role, c.Message, err)
			}
		}
	}
}

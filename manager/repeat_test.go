package manager

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// twoManagers sends each request to one manager, and then again to another.
type twoManagers struct {
	t     *testing.T
	m     *running
	conns [2]*grpc.ClientConn
}

func newTwoManagers(t *testing.T, level uint32) twoManagers {
	m := initAtLevel(t, level)
	other, admin := m.addManager(t, "m2"), adminIdentity(t, m)
	return twoManagers{t, m, [2]*grpc.ClientConn{m.connect(t, admin), other.connect(t, admin)}}
}

// changesSince returns the number of changes that admins have made after a revision, and the current revision.
func (p twoManagers) changesSince(revision uint64) (n int, now uint64) {
	if err := p.m.Linearize(p.t.Context()); err != nil {
		p.t.Fatal(err)
	}
	events, _, _, _ := p.m.Changes(revision)
	for _, e := range events {
		if e.Actor == "admin:"+model.DefaultAdminName {
			n++
		}
	}
	return n, p.m.View().Revision()
}

// sendTwice returns both answers. Each call must succeed, and only the first may change something.
func sendTwice[Answer any](p twoManagers, method string, req proto.Message) (first, second *Answer) {
	p.t.Helper()
	ctx := wire.WithRequestID(p.t.Context())
	answers := [2]*Answer{new(Answer), new(Answer)}
	_, revision := p.changesSince(0)
	for i, conn := range p.conns {
		if err := conn.Invoke(ctx, method, req, answers[i]); err != nil {
			p.t.Fatalf("attempt %d of %s: %v", i+1, method, err)
		}
		var changes int
		changes, revision = p.changesSince(revision)
		if isFirst := i == 0; isFirst != (changes > 0) {
			p.t.Errorf("attempt %d of %s has made %d changes", i+1, method, changes)
		}
	}
	return answers[0], answers[1]
}

func (p twoManagers) same(what string, first, second any) {
	p.t.Helper()
	if a, b := fmt.Sprint(first), fmt.Sprint(second); a != b {
		p.t.Errorf("%s: the first answer has %s, and the second %s", what, a, b)
	}
}

func signingRequest(t *testing.T) []byte {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func forcedUpdate(version, force uint64) *pb.UpdateServiceRequest {
	return &pb.UpdateServiceRequest{
		Ref: "web", Version: version, Spec: &pb.ServiceSpec{Task: &pb.TaskSpec{ForceUpdate: force}},
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"task.force_update"}},
	}
}

// Nothing new is stored for it, so it also works before the feature level has risen.
func TestRepeatedWritesChangeNothingAndSucceed(t *testing.T) {
	t.Parallel()
	for _, level := range []uint32{version.MinLevel, version.FeatureLevel} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			t.Parallel()
			p := newTwoManagers(t, level)
			p.repeatWritesOfStacks()
			p.repeatWritesOfAdmins()
		})
	}
}

func (p twoManagers) repeatWritesOfStacks() {
	sendTwice[pb.Network](p, pb.Control_CreateNetwork_FullMethodName, &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "app"}})
	sendTwice[pb.Network](p, pb.Control_UpdateNetwork_FullMethodName, &pb.UpdateNetworkRequest{
		Ref: "app", Spec: &pb.NetworkSpec{Attachable: true}, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"attachable"}},
	})
	for _, mode := range []pb.PutSecretMode{pb.PutSecretMode_PUT_SECRET_MODE_CREATE, pb.PutSecretMode_PUT_SECRET_MODE_UPDATE} {
		put := &pb.PutSecretRequest{Name: "key", Mode: mode, Data: []byte(mode.String())}
		first, second := sendTwice[pb.PutSecretResponse](p, pb.Control_PutSecret_FullMethodName, put)
		p.same("a secret", first, second)
	}
	web, again := sendTwice[pb.Service](p, pb.Control_CreateService_FullMethodName, serviceOn("web", "app", 8080))
	p.same("a creation", web.GetId(), again.GetId())
	web, again = sendTwice[pb.Service](p, pb.Control_UpdateService_FullMethodName, forcedUpdate(web.GetMeta().GetUpdated(), 1))
	p.same("a forced update", web.GetSpec(), again.GetSpec())
	web, again = sendTwice[pb.Service](p, pb.Control_RollbackService_FullMethodName, &pb.ObjectRef{Ref: "web"})
	p.same("a rollback", web.GetSpec(), again.GetSpec())
	sendTwice[pb.RemoveServiceResponse](p, pb.Control_RemoveService_FullMethodName, &pb.ObjectRef{Ref: "web"})
	sendTwice[pb.RemoveSecretResponse](p, pb.Control_RemoveSecret_FullMethodName, &pb.RemoveSecretRequest{Ref: "key"})
	sendTwice[pb.RemoveNetworkResponse](p, pb.Control_RemoveNetwork_FullMethodName, &pb.ObjectRef{Ref: "app"})
}

func (p twoManagers) repeatWritesOfAdmins() {
	rotate := &pb.GetJoinTokenRequest{Role: pb.Role_ROLE_WORKER, Rotate: true}
	rotated, again := sendTwice[pb.GetJoinTokenResponse](p, pb.Control_GetJoinToken_FullMethodName, rotate)
	p.same("a rotated token", rotated, again)

	create := &pb.CreateJoinTokenRequest{Role: pb.Role_ROLE_WORKER, MaxUses: 2}
	_, token := sendTwice[pb.CreateJoinTokenResponse](p, pb.Control_CreateJoinToken_FullMethodName, create)
	_, err := ca.Join(p.t.Context(), []string{p.m.Addr().String()}, token.GetToken(), "w", model.AvailabilityActive)
	if err != nil {
		p.t.Fatalf("the token of the second answer: %v", err)
	}
	sendTwice[pb.RemoveJoinTokenResponse](p, pb.Control_RemoveJoinToken_FullMethodName, &pb.ObjectRef{Ref: token.GetRecord().GetId()})
	sendTwice[pb.RemoveNodeResponse](p, pb.Control_RemoveNode_FullMethodName, &pb.RemoveNodeRequest{Ref: "w", Force: true})

	issue := &pb.IssueAdminCertRequest{Name: "ci", Role: pb.AdminRole_ADMIN_ROLE_OPERATOR, Csr: signingRequest(p.t)}
	sendTwice[pb.Certificate](p, pb.Access_IssueAdminCert_FullMethodName, issue)
	sendTwice[pb.RevokeAdminCertsResponse](p, pb.Access_RevokeAdminCerts_FullMethodName, &pb.RevokeAdminCertsRequest{Ref: "ci"})
}

// A manager that the client has left may still make the change, at the same time as the next one.
func TestSimultaneousAttemptsMakeOneChange(t *testing.T) {
	t.Parallel()
	p := newTwoManagers(t, version.FeatureLevel)
	for range 10 {
		ctx := wire.WithRequestID(t.Context())
		_, revision := p.changesSince(0)
		var tokens [2]*pb.GetJoinTokenResponse
		var wg sync.WaitGroup
		for i, conn := range p.conns {
			wg.Go(func() {
				rotate := &pb.GetJoinTokenRequest{Role: pb.Role_ROLE_WORKER, Rotate: true}
				tokens[i], _ = pb.NewControlClient(conn).GetJoinToken(ctx, rotate)
			})
		}
		wg.Wait()
		changes, _ := p.changesSince(revision)
		if changes != 1 || tokens[0] == nil || !proto.Equal(tokens[0], tokens[1]) {
			t.Fatalf("%d changes, with the answers %v", changes, tokens)
		}
	}
}

func TestRepeatOfAReplacedUpdateFails(t *testing.T) {
	t.Parallel()
	c := initCluster(t).admin(t)
	update := func(ctx context.Context, force uint64) error {
		_, err := c.UpdateService(ctx, forcedUpdate(0, force))
		return err
	}
	web := &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{Name: "web", Task: &pb.TaskSpec{Command: []string{"true"}}}}
	if _, err := c.CreateService(t.Context(), web); err != nil {
		t.Fatal(err)
	}
	named := wire.WithRequestID(t.Context())
	if err := errors.Join(update(named, 1), update(t.Context(), 2)); err != nil {
		t.Fatal(err)
	}
	if err := update(named, 1); status.Code(err) != codes.Aborted {
		t.Errorf("the repeat: %v", err)
	}
}

// A refusal has changed nothing, so its repeat is judged again.
func TestRepeatOfARefusedWriteMaySucceed(t *testing.T) {
	t.Parallel()
	c := initCluster(t).admin(t)
	app := &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "app"}}
	if _, err := c.CreateNetwork(t.Context(), app); err != nil {
		t.Fatal(err)
	}
	named := wire.WithRequestID(t.Context())
	for range 2 {
		if _, err := c.CreateNetwork(named, app); wire.ErrorInfoOf(err).Name != "app" {
			t.Fatalf("a taken name: %v", err)
		}
	}
	if _, err := c.RemoveNetwork(t.Context(), &pb.ObjectRef{Ref: "app"}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.CreateNetwork(named, app); err != nil {
		t.Error(err)
	}
}

// No node renews its certificate. That keeps the rotation from ending, and so the admin's certificate valid.
func TestRepeatedRootRotationNamesTheSameRoot(t *testing.T) {
	t.Parallel()
	p := newTwoManagers(t, version.FeatureLevel)
	for n := range p.m.View().Nodes() {
		open := state.OpenSession{
			Node: n.ID, Manager: p.m.cfg.Identity.NodeID(), Description: model.NodeDescription{FeatureLevel: version.FeatureLevel},
		}
		if _, err := p.m.Propose(t.Context(), "test", open); err != nil {
			t.Fatal(err)
		}
	}
	first, second := sendTwice[pb.RotateRootResponse](p, pb.CA_RotateRoot_FullMethodName, &pb.RotateRootRequest{})
	p.same("the root", first.GetRoot(), second.GetRoot())
	p.same("the last stage", first.GetEndStage(), second.GetEndStage())
}

package manager

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r *running) issue(t *testing.T, name string, role model.AdminRole, expiry time.Duration) *ca.Identity {
	t.Helper()
	return r.issueWith(t, name, model.AdminRights{Role: role}, expiry)
}

func (r *running) issueWith(t *testing.T, name string, rights model.AdminRights, expiry time.Duration) *ca.Identity {
	t.Helper()
	req := &pb.IssueAdminCertRequest{Name: name, Expiry: durationpb.New(expiry)}
	req.Role, req.Scope = wire.AdminRightsToProto(rights)
	c, key, err := ca.IssueAdminCert(t.Context(), r.connect(t, adminIdentity(t, r)), req)
	noError(t, err)
	id, err := ca.ParseIdentity(c.GetCert(), key, c.GetRoot())
	noError(t, err)
	return id
}

func (r *running) revoke(t *testing.T, ref string) {
	t.Helper()
	_, err := r.AccessServer().RevokeAdminCerts(t.Context(), &pb.RevokeAdminCertsRequest{Ref: ref})
	noError(t, err)
}

func TestOpenConnectionsEndWithTheirCertificate(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	for why, expiry := range map[string]time.Duration{"was revoked": time.Hour, "ran out": 2 * time.Second} {
		c := pb.NewControlClient(m2.connect(t, m1.issue(t, "ann", model.AdminReadOnly, expiry)))
		stream, err := c.Events(t.Context(), &pb.EventsRequest{Since: 1})
		noError(t, err)
		if why == "was revoked" {
			_, err = stream.Recv()
			noError(t, err)
			m1.revoke(t, "ann")
		}
		for err == nil {
			_, err = stream.Recv()
		}
		_, next := c.GetCluster(t.Context(), &pb.GetClusterRequest{})
		for _, err := range []error{err, next} {
			if status.Code(err) != codes.Unauthenticated || !strings.Contains(err.Error(), why) {
				t.Errorf("the certificate %s: %v", why, err)
			}
		}
	}
}

// A manager that is behind admits the call of a revoked certificate. The state must refuse its change.
func TestNoChangeFollowsARevocation(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	adminIdentity(t, m)
	p := ca.Peer{Subject: ca.Subject{Kind: ca.KindAdmin}, From: "192.0.2.9"}
	for c := range m.View().AdminCerts() {
		p.Record = c.ID
	}
	for _, want := range []codes.Code{codes.OK, codes.FailedPrecondition} {
		_, err := m.ControlServer().GetJoinToken(rpcauth.WithPeer(t.Context(), p),
			&pb.GetJoinTokenRequest{Role: pb.Role_ROLE_WORKER, Rotate: true})
		if status.Code(err) != want {
			t.Errorf("got %v, want %v", err, want)
		}
		m.revoke(t, p.Record[:8])
	}
	var image bytes.Buffer
	_, err := m.View().Snapshot().WriteTo(&image)
	noError(t, err)
	restored, err := state.Restore(&image)
	noError(t, err)
	if c, _ := restored.AdminCert(p.Record); !c.Revoked {
		t.Errorf("a snapshot has %+v", c)
	}
	p.Record = model.NewID()
	if _, err := m.RightsOf(t.Context(), p); status.Code(err) != codes.Unauthenticated {
		t.Errorf("a certificate whose record is missing: %v", err)
	}
}

func TestLowerRolesSeeNoSecrets(t *testing.T) {
	t.Parallel()
	const password = "open-sesame"
	m, ctx := initCluster(t), t.Context()
	startAgent(t, m.enrol(t, model.RoleWorker, "w"), m)
	admin := m.admin(t)
	spec := model.ServiceSpec{Name: "db", Replicas: 1,
		Task: model.TaskSpec{Command: []string{"true"}, Env: []string{"PASSWORD=" + password}}}
	_, err := admin.CreateService(ctx, &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(spec)})
	noError(t, err)
	spec.Replicas = 2
	_, err = admin.UpdateService(ctx, &pb.UpdateServiceRequest{Ref: "db", Spec: wire.ServiceSpecToProto(spec)})
	noError(t, err)
	_, err = admin.GetJoinToken(ctx, &pb.GetJoinTokenRequest{Role: pb.Role_ROLE_WORKER, Rotate: true})
	noError(t, err)
	cluster, _ := m.View().Cluster()
	for role := range model.AdminFull {
		c := pb.NewControlClient(m.connect(t, m.issue(t, "ann", role, time.Hour)))
		var seen []byte
		see := func(answer proto.Message, err error) {
			noError(t, err)
			seen, _ = proto.MarshalOptions{}.MarshalAppend(seen, answer)
		}
		see(c.WaitService(ctx, &pb.WaitServiceRequest{Ref: "db"}))
		see(c.GetCluster(ctx, &pb.GetClusterRequest{}))
		see(c.ListNodes(ctx, &pb.ListNodesRequest{}))
		see(c.ListServices(ctx, &pb.ListServicesRequest{}))
		see(c.ListTasks(ctx, &pb.ListTasksRequest{}))
		stream, err := c.Events(ctx, &pb.EventsRequest{Since: 1, Until: timestamppb.Now(), Objects: true})
		noError(t, err)
		for e, err := stream.Recv(); err != io.EOF; e, err = stream.Recv() {
			see(e, err)
		}
		for text, want := range map[string]bool{
			"PASSWORD=": true, password: role == model.AdminOperator, "PRIVATE KEY": false,
			cluster.Tokens[0].Secret: false, cluster.Tokens[1].Secret: false, string(cluster.GossipKeys[0].Key): false,
		} {
			if bytes.Contains(seen, []byte(text)) != want {
				t.Errorf("%s sees %q: %t", role, text, !want)
			}
		}
	}
}

package manager

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const maxAdminCertExpiry = 10 * 366 * 24 * time.Hour

// AccessServer returns the API for admin certificates. The daemon also serves it on the local socket.
func (m *Manager) AccessServer() pb.AccessServer { return accessServer{m: m} }

type accessServer struct {
	pb.UnimplementedAccessServer
	m *Manager
}

// AdminCert signs a certificate with the default name and all rights.
func (s *caServer) AdminCert(ctx context.Context, req *pb.RenewRequest) (*pb.Certificate, error) {
	if err := s.m.Linearize(ctx); err != nil {
		return nil, err
	}
	c := model.AdminCert{ID: newCertID(ctx), Name: model.DefaultAdminName, Role: model.AdminFull}
	return accessServer{m: s.m}.issue(ctx, req.GetCsr(), c, model.DefaultAdminCertExpiry)
}

func (s accessServer) IssueAdminCert(ctx context.Context, req *pb.IssueAdminCertRequest) (*pb.Certificate, error) {
	rights, err := wire.AdminRightsFromProto(req)
	if err != nil || req.GetRole() == pb.AdminRole_ADMIN_ROLE_UNSPECIFIED {
		return nil, status.Error(codes.InvalidArgument,
			"a certificate needs either the role read-only, operator or admin, or the role stack and a scope")
	}
	err = model.ValidateAdminName(req.GetName())
	if err == nil && rights.Scope != nil {
		err = rights.Scope.Validate()
	}
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	expiry := model.DefaultAdminCertExpiry
	if req.GetExpiry() != nil {
		expiry = req.GetExpiry().AsDuration()
	}
	if expiry < time.Second || expiry > maxAdminCertExpiry {
		return nil, status.Errorf(codes.InvalidArgument,
			"a certificate cannot be valid for %v: 1 second to 10 years are possible", expiry)
	}
	if err := s.m.Linearize(ctx); err != nil {
		return nil, err
	}
	var notes []string
	if rights.Scope != nil {
		notes, err = controlapi.ReviewScope(s.m.View(), *rights.Scope)
		if err != nil {
			return nil, err
		}
	}
	record := model.AdminCert{ID: newCertID(ctx), Name: req.GetName(), Role: rights.Role, Scope: rights.Scope}
	cert, err := s.issue(ctx, req.GetCsr(), record, expiry)
	if err != nil {
		return nil, err
	}
	cert.Notes = notes
	return cert, nil
}

// newCertID returns the id for a certificate's record. A repeat signs the same key again, for the same record.
func newCertID(ctx context.Context) string { return model.DeriveID("certificate", repeats.Seed(ctx)) }

// issue signs a certificate, and records it if it has an id.
func (s accessServer) issue(ctx context.Context, csr []byte, c model.AdminCert, expiry time.Duration,
) (*pb.Certificate, error) {
	cluster, ok := s.m.View().Cluster()
	if !ok {
		return nil, errStarting
	}
	subject := ca.Subject{Cluster: cluster.ID, Node: model.NodeID(c.Name), Kind: ca.KindAdmin, Record: c.ID}
	cert, _, err := s.m.ca.sign(cluster, csr, subject, expiry, time.Time{})
	if err != nil {
		return nil, err
	}
	if c.ID != "" {
		c.Root = cluster.CA.Digest
		if c.Expires, err = ca.ExpiryOf(cert); err != nil {
			return nil, status.Error(codes.Internal, err.Error())
		}
		if err := s.write(ctx, state.CreateAdminCert{Cert: c}); err != nil {
			return nil, err
		}
	}
	return s.m.ca.answer(cluster, cert, "", model.RoleWorker), nil
}

func (s accessServer) ListAdminCerts(ctx context.Context, _ *pb.ListAdminCertsRequest,
) (*pb.ListAdminCertsResponse, error) {
	if err := s.m.Linearize(ctx); err != nil {
		return nil, err
	}
	out := &pb.ListAdminCertsResponse{}
	for c := range s.m.View().AdminCerts() {
		out.Certs = append(out.Certs, wire.AdminCertToProto(c))
	}
	return out, nil
}

func (s accessServer) RevokeAdminCerts(ctx context.Context, req *pb.RevokeAdminCertsRequest,
) (*pb.RevokeAdminCertsResponse, error) {
	if req.GetUnlisted() == (req.GetRef() != "") {
		return nil, status.Error(codes.InvalidArgument,
			"which certificates? give a name or an id, or else the unlisted ones")
	}
	if ref := req.GetRef(); ref != "" && !refs.MayBeginID(ref) { // the command would take it for the beginning of an id
		if err := s.m.Linearize(ctx); err != nil {
			return nil, err
		}
		hasName := func(c model.AdminCert) bool { return c.Name == ref }
		if !slices.ContainsFunc(slices.Collect(s.m.View().AdminCerts()), hasName) {
			return nil, status.Errorf(codes.NotFound, "certificate %s does not exist", ref)
		}
	}
	var cmd state.Command = state.RevokeAdminCerts{Ref: req.GetRef()}
	if req.GetUnlisted() {
		cmd = state.RevokeUnlistedCerts{}
	}
	return &pb.RevokeAdminCertsResponse{}, s.write(ctx, cmd)
}

func (s accessServer) write(ctx context.Context, cmd state.Command) error {
	results, err := s.m.Propose(ctx, rpcauth.Peer(ctx).Actor(), cmd)
	if err != nil {
		return err
	}
	return controlapi.Rejection(results[0])
}

// RightsOf implements rpcauth.Admins.
func (m *Manager) RightsOf(ctx context.Context, p ca.Peer) (model.AdminRights, error) {
	c, ok := m.View().AdminCert(p.AdminCert())
	if !ok { // another manager may have issued it just now
		if err := m.Linearize(ctx); err != nil {
			return model.AdminRights{}, err
		}
		c, ok = m.View().AdminCert(p.AdminCert())
	}
	cluster, _ := m.View().Cluster()
	var why string
	switch {
	case !ok:
		why = "is not known to the cluster, which may have been restored from an older backup"
	case c.Revoked:
		why = "was revoked"
	case ca.Retired(cluster.CA, p.Root), ca.Retired(cluster.CA, c.Root): // the handshake may have been before that
		why = "is from a root that was replaced"
	default:
		return c.Rights(), nil
	}
	return model.AdminRights{}, status.Errorf(codes.Unauthenticated,
		"the certificate of %s %s: an admin can make a new one with `swarmnet cluster admin-cert`", p.Node, why)
}

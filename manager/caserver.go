package manager

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/spec/underlay"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// caServer issues certificates with the root key from the state.
type caServer struct {
	pb.UnimplementedCAServer
	m *Manager
}

// Join adds a node that presents a valid join token. A repeated request with the same key refers to the same node.
func (s *caServer) Join(ctx context.Context, req *pb.JoinRequest) (*pb.Certificate, error) {
	token, err := ca.ParseToken(req.GetToken())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	availability, err := wire.AvailabilityFromProto(req.GetAvailability())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	id, err := ca.NodeIDOf(req.GetCsr())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if err := s.m.Linearize(ctx); err != nil { // the token may have been rotated on another manager
		return nil, s.m.rpcError(err)
	}
	cluster, _ := s.m.View().Cluster()
	role, limited, err := checkToken(s.m.View(), token, id)
	if err != nil {
		return nil, err
	}
	if err := s.m.checkLevel("node "+cmp.Or(req.GetHostname(), string(id)), role, req.GetFeatureLevel()); err != nil {
		return nil, err
	}
	if req.GetPreview() {
		ingress, _ := s.m.View().IngressNetwork()
		preview := &pb.Certificate{DataPathPort: uint32(cluster.Spec.DataPathPort), IngressVni: uint32(ingress.VNI)}
		encryption := cluster.Spec.Encryption.WithDefaults()
		if s.m.View().Encrypts() {
			preview.EncryptionPort = uint32(encryption.Port)
		}
		preview.Underlay = &pb.Underlay{
			EncryptsAll: s.m.View().EncryptsAll(), EncryptionPort: uint32(encryption.Port),
			PublicNode: underlay.PublicNode(s.m.View().Nodes()),
		}
		preview.Managers = s.managerAddrs()
		preview.WhyNotOutboundOnly = whyNotOutbound(s.m.View(), role)
		preview.OutboundOnly = preview.WhyNotOutboundOnly == ""
		return preview, nil
	}
	joining := model.Node{ID: id, Description: model.NodeDescription{Hostname: req.GetHostname()}}
	subject := ca.Subject{Cluster: cluster.ID, Node: id, Kind: ca.KindOf(role)}
	cert, serial, err := s.sign(cluster, req.GetCsr(), subject, ca.Lifetime(cluster.Spec), time.Time{}, s.m.hosts(joining, callerAddr(ctx))...)
	if err != nil {
		return nil, err
	}
	if _, known := s.m.View().Node(id); !known {
		results, err := s.m.Propose(ctx, "node:"+string(id), joinCommand(limited, model.Node{
			ID: id, Spec: model.NodeSpec{Role: role, Availability: availability}, Role: role,
			Description: model.NodeDescription{Hostname: req.GetHostname()}, CertSerial: serial,
			RootStage: cluster.CA.Stage,
		}))
		if err != nil {
			return nil, s.m.rpcError(err)
		}
		if err := controlapi.Rejection(results[0]); err != nil {
			return nil, err
		}
	}
	out := s.answer(cluster, cert, id, role)
	if role == model.RoleManager { // so that its key never reaches its disk unsealed
		out.UnlockKey = cluster.UnlockKey()
	}
	return out, nil
}

// Renew signs a new certificate for the calling node, with the role in its spec. A demoted manager gets one only after
// it has left the group, because it needs its present certificate until then.
func (s *caServer) Renew(ctx context.Context, req *pb.RenewRequest) (*pb.Certificate, error) {
	peer := rpcauth.Peer(ctx)
	id := peer.Node
	if owner, err := ca.NodeIDOf(req.GetCsr()); err != nil || owner != id {
		return nil, status.Error(codes.InvalidArgument, "the certificate request is not made with the node's own key")
	}
	if err := s.m.Linearize(ctx); err != nil {
		return nil, s.m.rpcError(err)
	}
	view := s.m.View()
	n, ok := view.Node(id)
	if !ok {
		return nil, s.m.removedError(id)
	}
	role := n.Spec.Role
	if role != model.RoleManager && n.RaftID != 0 {
		return nil, status.Errorf(codes.Unavailable, "node %s is still being taken out of the group of managers: try again in a moment", n.Name())
	}
	cluster, _ := view.Cluster()
	subject := ca.Subject{Cluster: cluster.ID, Node: id, Kind: ca.KindOf(role)}
	cert, serial, err := s.sign(cluster, req.GetCsr(), subject, ca.Lifetime(cluster.Spec), peer.Issued, s.m.hosts(n)...)
	if err != nil {
		return nil, err
	}
	results, err := s.m.Propose(ctx, "node:"+string(id), state.SetNodeCert{
		ID: id, Role: role, Serial: serial,
		// Older versions report 0. After a restore, the node may be ahead.
		RootStage: min(cmp.Or(req.GetRootStage(), n.RootStage), cluster.CA.Stage),
	})
	if err != nil {
		return nil, s.m.rpcError(err)
	}
	if err := controlapi.Rejection(results[0]); err != nil {
		return nil, err
	}
	return s.answer(cluster, cert, id, role), nil
}

// Renew renews the certificate of the manager's own node. It opens no connection, because all certificates of the
// cluster may have expired.
func (m *Manager) Renew(ctx context.Context) error {
	id := m.cfg.Identity
	csr, err := id.Request()
	if err != nil {
		return err
	}
	self := ca.Peer{Subject: ca.Subject{Cluster: id.ClusterID(), Node: id.NodeID(), Kind: ca.KindOf(id.Role())}, Issued: id.Issued()}
	cert, err := m.ca.Renew(rpcauth.WithPeer(ctx, self), &pb.RenewRequest{Csr: csr, RootStage: id.RootStage()})
	if err != nil {
		return errors.New(status.Convert(err).Message())
	}
	return id.Install(cert.GetCert())
}

// sign signs a certificate that is valid from now on. issued is the time of the caller's present one, or zero.
func (s *caServer) sign(c model.Cluster, csr []byte, subject ca.Subject, lifetime time.Duration, issued time.Time, hosts ...string) (cert []byte, serial string, err error) {
	root, err := ca.OpenRoot(c.CA)
	if err != nil {
		return nil, "", status.Error(codes.Internal, err.Error())
	}
	now, lifetime := root.Validity(time.Now(), issued, lifetime)
	cert, serial, err = root.Sign(csr, subject, lifetime, now, hosts...)
	if err != nil {
		return nil, "", status.Error(codes.InvalidArgument, err.Error())
	}
	return cert, serial, nil
}

func (s *caServer) answer(c model.Cluster, cert []byte, id model.NodeID, role model.Role) *pb.Certificate {
	out := &pb.Certificate{Cert: cert, Root: c.CA.RootCert, NodeId: string(id), ClusterId: string(c.ID), Role: wire.RoleToProto(role)}
	out.Managers = s.managerAddrs()
	return out
}

func (s *caServer) managerAddrs() (addrs []string) {
	for _, p := range s.m.Raft().Members {
		addrs = append(addrs, p.Addr)
	}
	return addrs
}

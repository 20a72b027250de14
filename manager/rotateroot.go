package manager

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// RotateRoot begins a rotation. The nodes then renew their certificates, and the planner ends it. The tokens get new
// secrets, because the old ones were stored beside the old key.
func (s *caServer) RotateRoot(ctx context.Context, req *pb.RotateRootRequest) (*pb.RotateRootResponse, error) {
	if err := s.m.Linearize(ctx); err != nil {
		return nil, s.m.rpcError(err)
	}
	if _, isRepeat := repeats.Stored(ctx, s.m.View()); !isRepeat {
		if err := s.beginRotation(ctx, req); err != nil {
			return nil, err
		}
	}
	cluster, _ := s.m.View().Cluster()
	own, err := ca.ReissueCaller(ctx, cluster.CA)
	if err != nil {
		return nil, status.Errorf(codes.Internal, "cannot sign the caller's certificate with the new root: %v", err)
	}
	endStage := cluster.CA.Stage
	if cluster.CA.Rotating() {
		endStage++
	}
	return &pb.RotateRootResponse{Root: cluster.CA.RootCert, EndStage: endStage, AdminCert: own}, nil
}

func (s *caServer) beginRotation(ctx context.Context, req *pb.RotateRootRequest) error {
	cluster, ok := s.m.View().Cluster()
	if !ok {
		return errStarting
	}
	next, err := ca.Rotate(cluster, req.GetCaCert(), req.GetCaKey(), time.Now())
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	results, err := s.m.Propose(ctx, rpcauth.Peer(ctx).Actor(), state.BeginRootRotation{
		CA:     next,
		Tokens: []model.JoinToken{ca.NewJoinToken(model.RoleWorker), ca.NewJoinToken(model.RoleManager)},
	})
	if err != nil {
		return s.m.rpcError(err)
	}
	return controlapi.Rejection(results[0])
}

// closeRetired closes the connections that depend on a root when this node stops trusting it. Those of members stay
// open, because the state knows their keys and roles.
func (m *Manager) closeRetired(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.cfg.Identity.Changed():
		}
		m.cfg.Identity.CloseRetired(func(p ca.Peer) bool {
			_, member := members{m}.kind(p)
			return p.IsNode() && member
		})
	}
}

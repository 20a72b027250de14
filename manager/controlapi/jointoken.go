package controlapi

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (s *Server) CreateJoinToken(ctx context.Context, req *pb.CreateJoinTokenRequest,
) (*pb.CreateJoinTokenResponse, error) {
	role, err := wire.RoleFromProto(req.GetRole())
	lifetime := req.GetLifetime().AsDuration()
	switch {
	case err != nil:
		return nil, malformed(err)
	case req.GetRole() == pb.Role_ROLE_UNSPECIFIED:
		return nil, status.Error(codes.InvalidArgument, "a join token needs a role: worker or manager")
	case req.GetLifetime() != nil && lifetime <= 0:
		return nil, status.Errorf(codes.InvalidArgument, "lifetime %v: a duration above 0 is wanted", lifetime)
	case lifetime == 0 && req.GetMaxUses() == 0:
		return nil, status.Error(codes.InvalidArgument, "a further join token needs a lifetime or a number of uses")
	}
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	cluster, _ := v.Cluster()
	seed := repeats.Seed(ctx) // the secret is not stored, so a repeat must compute it again
	secret := ca.DeriveTokenSecret(cluster.CA, seed)
	t := model.LimitedToken{
		ID: model.DeriveID("token", seed), Role: role, SecretHash: ca.HashSecret(secret), Digest: cluster.CA.Digest,
		Created: time.Now(), MaxUses: req.GetMaxUses(),
	}
	if lifetime > 0 {
		t.Expires = t.Created.Add(lifetime)
	}
	if _, _, err := s.write(ctx, state.CreateToken{Token: t}); err != nil {
		return nil, err
	}
	token := ca.Token{Digest: t.Digest, Secret: secret}
	return &pb.CreateJoinTokenResponse{Token: token.String(), Record: redactedToken(t)}, nil
}

func redactedToken(t model.LimitedToken) *pb.LimitedToken {
	t.SecretHash = nil
	return wire.LimitedTokenToProto(t)
}

func (s *Server) ListJoinTokens(ctx context.Context, _ *pb.ListJoinTokensRequest) (*pb.ListJoinTokensResponse, error) {
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	cluster, _ := v.Cluster()
	out := &pb.ListJoinTokensResponse{Ended: map[string]string{}}
	for _, t := range cluster.LimitedTokens {
		out.Tokens = append(out.Tokens, redactedToken(t))
		if why := t.Ended(cluster, time.Now()); why != "" {
			out.Ended[t.ID] = why
		}
	}
	return out, nil
}

func (s *Server) RemoveJoinToken(ctx context.Context, req *pb.ObjectRef) (*pb.RemoveJoinTokenResponse, error) {
	ref := req.GetRef()
	if _, err := ca.ParseToken(ref); err == nil || ref == "" {
		return nil, status.Error(codes.InvalidArgument, "a token's id is wanted: see `swarmnet cluster join-token ls`")
	}
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	cluster, _ := v.Cluster()
	id, matches := ref, 0
	for _, t := range cluster.LimitedTokens {
		if refs.MeansID(ref, t.ID) {
			id, matches = t.ID, matches+1
		}
	}
	if matches > 1 {
		return nil, status.Errorf(codes.InvalidArgument, "%d ids begin with %s: give more of the id", matches, ref)
	}
	if _, _, err := s.write(ctx, state.RemoveToken{ID: id}); err != nil {
		return nil, err
	}
	return &pb.RemoveJoinTokenResponse{}, nil
}

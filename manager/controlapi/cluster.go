package controlapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/internal/spec/underlay"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// GetCluster returns the cluster without its secrets.
func (s *Server) GetCluster(ctx context.Context, _ *pb.GetClusterRequest) (*pb.Cluster, error) {
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	return redacted(v)
}

func redacted(v *state.State) (*pb.Cluster, error) {
	c, ok := v.Cluster()
	if !ok {
		return nil, status.Error(codes.Unavailable, "this manager has no cluster yet: try again in a moment")
	}
	return wire.RedactedClusterToProto(c), nil
}

func (s *Server) UpdateCluster(ctx context.Context, req *pb.UpdateClusterRequest) (*pb.Cluster, error) {
	v, err := s.update(ctx, nil, req.GetVersion(), func(v *state.State) (edit, error) {
		if _, err := redacted(v); err != nil {
			return edit{}, err
		}
		c, _ := v.Cluster()
		next, err := merge(wire.ClusterSpecToProto(c.Spec), req.GetSpec(), req.GetUpdateMask())
		if err != nil {
			return edit{}, err
		}
		spec, err := wire.ClusterSpecFromProto(next.(*pb.ClusterSpec))
		if err != nil {
			return edit{}, malformed(err)
		}
		if err := limits.Cluster(spec).CheckUpdate(limits.Cluster(c.Spec)); err != nil {
			return edit{}, status.Error(codes.InvalidArgument, err.Error())
		}
		spec = protections.KeepCluster(spec, c.Spec, spelledOut(req))
		if c.Spec.Encryption.All && !spec.Encryption.All {
			if err := s.checkPlainText(v); err != nil {
				return edit{}, err
			}
		}
		ownEncrypted := func(n model.Network) bool { return n.Spec.Encrypted }
		if spec.Encryption.All || slices.ContainsFunc(slices.Collect(v.Networks()), ownEncrypted) {
			if err := s.checkTunnelPort(ctx, v, spec.Encryption); err != nil {
				return edit{}, err
			}
		}
		cmd := state.UpdateCluster{Spec: spec, Version: cmp.Or(req.GetVersion(), c.Meta.Updated)}
		return edit{cmd, c.Meta.Updated}, nil
	})
	if err != nil {
		return nil, err
	}
	return redacted(v)
}

// checkPlainText refuses to end --encrypt-all if traffic between nodes may cross the internet.
func (s *Server) checkPlainText(v *state.State) error {
	public := underlay.Exposure(v.Nodes())
	if public == "" || s.TrustedUnderlay {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition,
		"%s, so traffic between nodes would cross the internet in plain text: keep --encrypt-all; %s",
		public, underlay.TrustHint)
}

func (s *Server) GetJoinToken(ctx context.Context, req *pb.GetJoinTokenRequest) (*pb.GetJoinTokenResponse, error) {
	role, err := wire.RoleFromProto(req.GetRole())
	if err != nil {
		return nil, malformed(err)
	}
	if req.GetRole() == pb.Role_ROLE_UNSPECIFIED {
		return nil, status.Error(codes.InvalidArgument, "which join token is wanted? worker or manager")
	}
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	if req.GetRotate() {
		cluster, _ := v.Cluster()
		tokens := slices.DeleteFunc(slices.Clone(cluster.Tokens), func(t model.JoinToken) bool { return t.Role == role })
		if v, _, err = s.write(ctx, state.SetTokens{Tokens: append(tokens, ca.NewJoinToken(role))}); err != nil {
			return nil, err
		}
	}
	cluster, _ := v.Cluster()
	token, ok := ca.TokenFor(cluster, role)
	if !ok {
		return nil, wire.ErrorInfo{Field: "rotate"}.Status(codes.NotFound, fmt.Sprintf("the cluster has no join token for a %s: rotate it to make one", role))
	}
	return &pb.GetJoinTokenResponse{Token: token}, nil
}

// spelledOut returns the protections that a request removes on purpose. To clear all settings of encryption is that, too.
func spelledOut(req *pb.UpdateClusterRequest) protections.Kind {
	paths := req.GetUpdateMask().GetPaths()
	if slices.Contains(paths, "encryption") && req.GetSpec().GetEncryption() == nil {
		return protections.Encryption
	}
	return protections.NamedBy(paths)
}

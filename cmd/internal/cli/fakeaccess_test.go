package cli

import (
	"cmp"
	"context"

	"github.com/swarmnet/swarmnet/internal/version"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

type fakeAccess struct{ pb.UnimplementedAccessServer }

func (fakeAccess) ListAdminCerts(context.Context, *pb.ListAdminCertsRequest) (*pb.ListAdminCertsResponse, error) {
	return &pb.ListAdminCertsResponse{Certs: []*pb.AdminCert{{Id: "cccccccccccc0000000000000", Name: "ann"}}}, nil
}

func (f *fakeCluster) GetCluster(context.Context, *pb.GetClusterRequest) (*pb.Cluster, error) {
	return &pb.Cluster{UnlistedCertsRevoked: true, FeatureLevel: f.featureLevel()}, f.err
}

func (f *fakeCluster) featureLevel() uint32 { return cmp.Or(f.level, version.FeatureLevel) }

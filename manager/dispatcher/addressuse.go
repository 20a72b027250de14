package dispatcher

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// ReportUse records the addresses that the calling node uses, after a recovery of the cluster. If the request has none,
// it only says whether a report is wanted.
func (s *Server) ReportUse(ctx context.Context, req *pb.ReportUseRequest) (*pb.ReportUseResponse, error) {
	node := rpcauth.Peer(ctx).Node
	if wanted := s.cfg.Backend.View().WantsReport(node); !wanted || req.GetUse() == nil {
		return &pb.ReportUseResponse{Wanted: wanted}, nil
	}
	use, err := wire.AddressUseFromProto(req.GetUse())
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "the report of addresses is malformed: %v", err)
	}
	results, err := s.cfg.Backend.Propose(ctx, nodeActor(node), state.ReportUse{Node: node, Use: use})
	if err != nil {
		return nil, err
	}
	return &pb.ReportUseResponse{}, controlapi.Rejection(results[0])
}

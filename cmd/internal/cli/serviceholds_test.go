package cli

import (
	"context"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (f *fakeCluster) ListHolds(_ context.Context, req *pb.ListHoldsRequest) (*pb.ListHoldsResponse, error) {
	holds := []*pb.Hold{
		{Service: "db", Slot: 1, NodeName: "n1", Target: "/var/lib/mysql", Kind: "anonymous"},
		{Service: "web", Slot: 1, NodeName: "n2", Target: "/uploads", Kind: "bind", Source: "/srv/uploads"},
		{Service: "web", Slot: 1, NodeName: "n2", Target: "/data", Kind: "volume", Source: "web_data"},
	}
	if len(req.GetServices()) > 0 {
		holds = holds[:1]
	}
	return &pb.ListHoldsResponse{Holds: holds}, f.err
}

package dispatcher

import (
	"context"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Probe makes a node send packets to the calling node. A caller cannot name another destination.
func (s *Server) Probe(ctx context.Context, req *pb.ProbeRequest) (*pb.ProbeAnswer, error) {
	req.To = string(rpcauth.Peer(ctx).Node)
	a, err := s.callNode(ctx, model.NodeID(req.GetFrom()), &pb.Question{What: &pb.Question_Probe{Probe: req}})
	return a.GetProbe(), err
}

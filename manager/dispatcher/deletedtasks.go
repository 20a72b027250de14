package dispatcher

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// DeletedTasks tells the calling node which of its ended tasks have left the history.
func (s *Server) DeletedTasks(ctx context.Context, req *pb.TaskIDs) (*pb.TaskIDs, error) {
	if err := s.cfg.Backend.Linearize(ctx); err != nil {
		return nil, status.Errorf(codes.Unavailable, "%v", err)
	}
	view, node, deleted := s.cfg.Backend.View(), rpcauth.Peer(ctx).Node, &pb.TaskIDs{}
	for _, id := range req.GetIds() {
		if t, _ := view.Task(model.TaskID(id)); t.Node != node { // a task that does not exist has no node
			deleted.Ids = append(deleted.Ids, id)
		}
	}
	return deleted, nil
}

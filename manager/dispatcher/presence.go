package dispatcher

import (
	"context"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// PresenceServer returns the Presence service, by which a node announces its stop, and renews its leases.
func (s *Server) PresenceServer() pb.PresenceServer { return presenceServer{backend: s.cfg.Backend} }

type presenceServer struct {
	pb.UnimplementedPresenceServer
	backend Backend
}

// AnnounceStop records that the calling node's daemon is about to stop or, if Host is set, its whole host.
func (p presenceServer) AnnounceStop(ctx context.Context, req *pb.AnnounceStopRequest) (*pb.AnnounceStopResponse, error) {
	node := rpcauth.Peer(ctx).Node
	stop := state.AnnounceStop{Node: node, Epoch: req.GetEpoch(), Host: req.GetHost()}
	results, err := p.backend.Propose(ctx, nodeActor(node), stop)
	if err != nil {
		return nil, err
	}
	return &pb.AnnounceStopResponse{}, controlapi.Rejection(results[0])
}

// RenewLeases returns the tasks and routed floating IPs whose leases the calling node may renew. A lease lets a fenced
// task run, or the node hold the address, for a limited time.
//
// Nothing is stored. The node counts that time from when it sent the request. It was still ready after that, and the
// managers count from the later moment when it goes down. So its lease ends before they replace the task.
func (p presenceServer) RenewLeases(ctx context.Context, _ *pb.RenewLeasesRequest) (*pb.RenewLeasesResponse, error) {
	if err := p.backend.Linearize(ctx); err != nil {
		return nil, err
	}
	view, resp := p.backend.View(), &pb.RenewLeasesResponse{}
	n, _ := view.Node(rpcauth.Peer(ctx).Node)
	if n.Status.State != model.NodeReady {
		return resp, nil
	}
	for _, id := range view.GrantedTo(n.ID) {
		resp.Floating = append(resp.Floating, string(id))
	}
	for t := range view.TasksByNode(n.ID) {
		if getsLease(t) {
			resp.Tasks = append(resp.Tasks, string(t.ID))
		}
	}
	return resp, nil
}

// getsLease reports whether a task needs a lease and may have one. A task that was told to stop gets one only to finish
// its drain. It gets none if it has yet to start, because its node may not know that it was replaced.
func getsLease(t model.Task) bool {
	drains := t.Desired == model.DesireDraining && t.Status.State == model.TaskRunning
	isFenced := t.Spec.NodeLoss.FenceAfter > 0
	return isFenced && (t.Wanted() || drains)
}

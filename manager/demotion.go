package manager

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A demotion changes the node's spec, and the leader then removes the node from the group: see watchMembers. Until
// then, the quorum counts the node. So every request for a demotion waits for that removal.

const (
	// demotionTimeout limits that wait. It is long enough for a change of the leader.
	demotionTimeout      = 10 * time.Second
	demotionPollInterval = 20 * time.Millisecond
	// lastAnswersTimeout limits the time in which a manager that has left the group finishes its calls.
	lastAnswersTimeout = 500 * time.Millisecond
)

// Demote makes a manager a worker, and waits until it has left the group.
func (m *Manager) Demote(ctx context.Context, actor string, id model.NodeID) error {
	n, ok := m.View().Node(id)
	if !ok {
		return status.Errorf(codes.NotFound, "node %s is not in the cluster", id)
	}
	spec := n.Spec
	spec.Role = model.RoleWorker
	results, err := m.Propose(ctx, actor, state.UpdateNode{ID: id, Spec: spec})
	if err != nil {
		return err
	}
	if err := controlapi.Rejection(results[0]); err != nil {
		return err
	}
	_, err = m.awaitDemotion(ctx, n)
	return err
}

// controlServer is the admin API, with the wait for demotions. The state alone cannot end that wait, because a manager
// that demotes itself gets no entries after its removal.
type controlServer struct {
	*controlapi.Server
	m *Manager
}

func (s controlServer) UpdateNode(ctx context.Context, req *pb.UpdateNodeRequest) (*pb.Node, error) {
	updated, err := s.Server.UpdateNode(ctx, req)
	if err != nil || !asksForWorker(req) || updated.GetRaftId() == 0 {
		return updated, err
	}
	n, _ := s.m.View().Node(model.NodeID(updated.GetId()))
	n, err = s.m.awaitDemotion(ctx, n)
	if err != nil {
		return nil, err
	}
	return wire.NodeToProto(n), nil
}

// asksForWorker reports whether a request sets the role worker. Other changes of a demoted node need not wait.
func asksForWorker(req *pb.UpdateNodeRequest) bool {
	paths := req.GetUpdateMask().GetPaths()
	setsRole := len(paths) == 0 || slices.Contains(paths, "*") || slices.Contains(paths, "role")
	return setsRole && req.GetSpec().GetRole() == pb.Role_ROLE_WORKER
}

// awaitDemotion waits until a demoted node has left the group, or was promoted again. It returns the node as it is then.
func (m *Manager) awaitDemotion(ctx context.Context, n model.Node) (model.Node, error) {
	ctx, cancel := lag.WithTimeout(ctx, demotionTimeout)
	defer cancel()
	for {
		current, exists := m.View().Node(n.ID)
		if exists {
			n = current
		}
		if !exists || n.ID == m.cfg.Identity.NodeID() && m.hasLeftGroup() {
			// This manager does not see the entry in which the leader records that.
			n.RaftID = 0
			n.Role = model.RoleWorker
		}
		if n.RaftID == 0 || n.Spec.Role == model.RoleManager {
			return n, nil
		}
		if !wake.Sleep(ctx, demotionPollInterval) {
			return n, status.Errorf(codes.DeadlineExceeded, "node %s is demoted, but the quorum still counts it: "+
				"start the managers that are down, and keep its daemon running until `swarmnet node ls` shows no "+
				"manager status for it", n.Name())
		}
	}
}

// hasLeftGroup reports whether the others have removed this manager. Its node may get a worker's certificate before
// raft hears of the removal, but never before the removal itself.
func (m *Manager) hasLeftGroup() bool {
	return m.Raft().Removed || m.cfg.Identity.Role() != model.RoleManager
}

// finishCalls lets the server of a manager that has left the group answer its calls. One of them may be its demotion.
func (m *Manager) finishCalls(s *grpc.Server) {
	m.dispatcher.EndSessions(status.Error(codes.Unavailable, "this node is no longer a manager"))
	late := time.AfterFunc(lastAnswersTimeout, s.Stop) // watches never end by themselves
	defer late.Stop()
	s.GracefulStop()
}

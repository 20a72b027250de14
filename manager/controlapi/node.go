package controlapi

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (s *Server) ListNodes(ctx context.Context, req *pb.ListNodesRequest) (*pb.ListNodesResponse, error) {
	roles, err := wire.EnumsFromProto("filter roles", req.GetRoles(), model.RoleManager)
	if err != nil {
		return nil, malformed(err)
	}
	availabilities, err := wire.EnumsFromProto("filter availabilities", req.GetAvailabilities(), model.AvailabilityDrain)
	if err != nil {
		return nil, malformed(err)
	}
	states, err := wire.EnumsFromProto("filter states", req.GetStates(), model.NodeDown)
	if err != nil {
		return nil, malformed(err)
	}
	p, err := s.page(ctx, req)
	if err != nil {
		return nil, err
	}
	ids, names := prefixesOf(req.GetIdPrefixes()), prefixesOf(req.GetNamePrefixes())
	nodes := filter(p.v.Nodes(), func(n model.Node) bool {
		return ids.match(string(n.ID)) && names.match(n.Name()) &&
			matchesLabel(req.GetLabels(), n.Spec.Labels) && matches(roles, n.Spec.Role) &&
			matches(availabilities, n.Spec.Availability) && matches(states, n.Status.State)
	})
	out := &pb.ListNodesResponse{Revision: p.v.Revision()}
	fillPage(s, p, nodes, into(&out.Nodes, wire.NodeToProto))
	out.NextPageToken = p.next
	st := s.b.Raft()
	for _, m := range st.Members {
		n, _ := p.v.Node(model.NodeID(m.NodeID))
		out.Managers = append(out.Managers, &pb.ManagerStatus{
			Node: m.NodeID, Leader: m.ID == st.Leader, Learner: !m.Voter, Addr: m.Addr,
			Reachable: m.Active || st.Leader != 0 && (m.ID == st.Leader || !st.IsLeader && takesPart(n)),
		})
	}
	return out, nil
}

// takesPart reports whether a manager seems to take part in the group. Only the leader receives messages from all
// others. The other managers assume that a manager is reachable if its agent has a session and does not report that the
// manager has stopped.
func takesPart(n model.Node) bool {
	return n.Status.State == model.NodeReady && !slices.ContainsFunc(n.Failures, func(f model.PartFailure) bool { return f.Part == model.PartManager })
}

func (s *Server) GetNode(ctx context.Context, req *pb.ObjectRef) (*pb.Node, error) {
	_, n, err := lookUp(ctx, s, (*state.State).FindNode, req.GetRef())
	if err != nil {
		return nil, err
	}
	return wire.NodeToProto(n), nil
}

// PreviewDrain tells where the tasks of a node would go.
func (s *Server) PreviewDrain(ctx context.Context, req *pb.ObjectRef) (*pb.PreviewDrainResponse, error) {
	v, n, err := lookUp(ctx, s, (*state.State).FindNode, req.GetRef())
	if err != nil {
		return nil, err
	}
	out := &pb.PreviewDrainResponse{Notes: orchestrator.DrainNotes(v, n.ID, time.Now())}
	for _, next := range planner.PreviewDrain(v, n, time.Now()) {
		m := &pb.TaskMove{Slot: next.SlotName(), From: n.Name()}
		if to, placed := v.Node(next.Node); placed {
			m.To = to.Name()
		} else {
			m.Obstacle = next.Status.Message
			m.Cause = wire.CauseToProto(next.Status.Why())
		}
		out.Moves = append(out.Moves, m)
	}
	return out, nil
}

// DiffNode makes a node compare its kernel state with the desired state. It needs a current state, because only the
// manager that holds the node's session can do this.
func (s *Server) DiffNode(ctx context.Context, req *pb.ObjectRef) (*pb.NodeDiff, error) {
	_, n, err := lookUp(ctx, s, (*state.State).FindNode, req.GetRef())
	if err != nil {
		return nil, err
	}
	if n.Status.State != model.NodeReady {
		return nil, status.Errorf(codes.Unavailable, "node %s is %s: it can be asked itself only, with `swarmnet diff` there", n.Name(), n.Status.State)
	}
	return s.b.DiffNode(ctx, n)
}

// changeNode proposes a command for the node that ref refers to, and returns the resulting state and the node's id. The
// id of a removed node is never reused. If ref is an id that this manager knows, changeNode can therefore skip the wait
// for the newest state: the command itself checks whether the node still exists.
func (s *Server) changeNode(ctx context.Context, ref string, version uint64, cmd func(model.Node) (state.Command, error)) (*state.State, model.NodeID, error) {
	v := s.b.View()
	if n, ok := v.Node(model.NodeID(ref)); !ok || n.Meta.Updated < version {
		v = nil
	}
	var id model.NodeID
	v, err := s.update(ctx, v, version, func(v *state.State) (edit, error) {
		n, err := found(v.FindNode(ref))
		if err != nil {
			return edit{}, err
		}
		id = n.ID
		c, err := cmd(n)
		return edit{c, n.Meta.Updated}, err
	})
	return v, id, err
}

// UpdateNode changes the spec of a node, which includes its role. A promoted node requests a new certificate and joins
// the managers. The leader removes a demoted node from the group.
func (s *Server) UpdateNode(ctx context.Context, req *pb.UpdateNodeRequest) (*pb.Node, error) {
	v, id, err := s.changeNode(ctx, req.GetRef(), req.GetVersion(), func(n model.Node) (state.Command, error) {
		current := wire.NodeSpecToProto(n.Spec)
		next, err := merge(current, req.GetSpec(), req.GetUpdateMask())
		if err != nil {
			return nil, err
		}
		m := next.(*pb.NodeSpec)
		if m.GetRole() == pb.Role_ROLE_UNSPECIFIED {
			m.Role = current.GetRole()
		}
		spec, err := wire.NodeSpecFromProto(m)
		if err != nil {
			return nil, malformed(err)
		}
		if err := limits.Node(spec).CheckUpdate(limits.Node(n.Spec)); err != nil {
			return nil, status.Error(codes.InvalidArgument, err.Error())
		}
		return state.UpdateNode{ID: n.ID, Spec: spec, Version: basis(req.GetVersion(), n.Meta.Updated, m, req.GetSpec())}, nil
	})
	if err != nil {
		return nil, err
	}
	n, _ := v.Node(id)
	return wire.NodeToProto(n), nil
}

func (s *Server) RemoveNode(ctx context.Context, req *pb.RemoveNodeRequest) (*pb.RemoveNodeResponse, error) {
	s.awaitDemotion(ctx, req.GetRef())
	if !req.GetForce() {
		s.awaitSessionEnd(ctx, req.GetRef())
	}
	var removed model.Node
	_, _, err := s.changeNode(ctx, req.GetRef(), 0, func(n model.Node) (state.Command, error) {
		removed = n
		return state.RemoveNode{ID: n.ID, Force: req.GetForce()}, nil
	})
	if err != nil {
		return nil, err
	}
	s.recent.AddRemoval(removed, time.Now())
	return &pb.RemoveNodeResponse{}, nil
}

// demotionTime limits the wait for the leader to take a demoted node out of the Raft group.
const demotionTime = 10 * time.Second

// awaitDemotion lets a demotion finish. Another client may have begun it.
func (s *Server) awaitDemotion(ctx context.Context, ref string) {
	s.awaitState(ctx, demotionTime, func(v *state.State) bool {
		n, err := v.FindNode(ref)
		stillManages := n.Role == model.RoleManager || n.RaftID != 0
		return err != nil || n.Spec.Role == model.RoleManager || !stillManages
	})
}

// sessionEndTime limits the wait for a manager to record that a session has ended. It is short, because it delays the
// refusal to remove a node that is up.
const sessionEndTime = time.Second

// awaitSessionEnd lets the state catch up with a node that has just left, because a script removes it right after that.
func (s *Server) awaitSessionEnd(ctx context.Context, ref string) {
	// A demoted manager cannot record the end of its sessions. The leader does that when it has missed the manager.
	s.awaitState(ctx, demotionTime, func(v *state.State) bool {
		n, err := v.FindNode(ref)
		sessionManager, _ := v.Node(n.Status.Manager)
		return err != nil || n.Status.State != model.NodeReady || sessionManager.RaftID != 0
	})
	s.awaitState(ctx, sessionEndTime, func(v *state.State) bool {
		n, err := v.FindNode(ref)
		return err != nil || n.Status.State != model.NodeReady || n.Spec.Role == model.RoleManager
	})
}

// ConfirmNode accepts a suspected clone as the node.
func (s *Server) ConfirmNode(ctx context.Context, req *pb.ObjectRef) (*pb.Node, error) {
	v, n, err := lookUp(ctx, s, (*state.State).FindNode, req.GetRef())
	if err == nil {
		v, _, err = s.write(ctx, state.ConfirmNode{ID: n.ID})
	}
	if err != nil {
		return nil, err
	}
	n, _ = v.Node(n.ID)
	return wire.NodeToProto(n), nil
}

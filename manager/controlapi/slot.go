package controlapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (s *Server) ReleaseSlot(ctx context.Context, req *pb.ReleaseSlotRequest) (*pb.Service, error) {
	v, svc, err := lookUp(ctx, s, (*state.State).FindService, req.GetService())
	var node model.Node
	if err == nil && req.GetNode() != "" {
		node, err = found(v.FindNode(req.GetNode()))
	}
	if err != nil {
		return nil, err
	}
	if node.ID == "" {
		node.ID = volumeplacement.In(v).ImportNode(new(svc.NextTask(req.GetSlot())))
	}
	asked := state.ReleaseSlot{Service: svc.ID, Slot: req.GetSlot(), Node: node.ID, Stop: req.GetStop()}
	if binds.Node(svc.Spec) != "" {
		return s.releaseBound(ctx, v, svc, asked)
	}
	release, says, err := scheduler.PlanRelease(v, asked)
	if err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	if release != nil {
		if v, _, err = s.write(ctx, release); err != nil {
			return nil, err
		}
	}
	s.recordFolders(ctx, svc.Spec, node.ID, "")
	m := serviceNow(v, svc)
	m.Status.Warnings = s.recent.WithNames(says)
	return m, nil
}

func (s *Server) RebalanceServices(ctx context.Context,
	req *pb.RebalanceServicesRequest) (*pb.RebalanceServicesResponse, error) {
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	ids, err := toRebalance(v, req.GetServices())
	if err != nil {
		return nil, err
	}
	out, tasks := &pb.RebalanceServicesResponse{}, map[model.ServiceID][]model.TaskID{}
	for _, m := range scheduler.Rebalance(state.NewDraft(v, time.Now()), ids) {
		from, _ := v.Node(m.Task.Node)
		to, _ := v.Node(m.To)
		out.Moves = append(out.Moves, &pb.TaskMove{Slot: m.Task.SlotName(), From: from.Name(), To: to.Name()})
		tasks[m.Task.Service] = append(tasks[m.Task.Service], m.Task.ID)
	}
	for _, id := range ids {
		if len(tasks[id]) == 0 || req.GetDryRun() {
			continue
		}
		now, _, err := s.write(ctx, state.RebalanceService{ID: id, Tasks: tasks[id]})
		if err != nil {
			return nil, err
		}
		svc, _ := v.Service(id)
		out.Services = append(out.Services, serviceNow(now, svc))
	}
	return out, nil
}

// toRebalance returns the services that refs name, or all that can be rebalanced.
func toRebalance(v *state.State, refs []string) (ids []model.ServiceID, err error) {
	for svc := range v.Services() {
		if len(refs) == 0 && svc.Spec.Mode == model.Replicated && svc.Update.Settled() && !svc.Removing {
			ids = append(ids, svc.ID)
		}
	}
	for _, ref := range refs {
		svc, err := found(v.FindService(ref))
		switch {
		case err != nil:
			return nil, err
		case svc.Spec.Mode != model.Replicated:
			const text = "service %s is %s: only replicated ones can be rebalanced"
			return nil, status.Errorf(codes.FailedPrecondition, text, svc.Spec.Name, svc.Spec.Mode)
		case !svc.Update.Settled():
			const text = "service %s has an update that has not ended"
			return nil, status.Errorf(codes.FailedPrecondition, text, svc.Spec.Name)
		case !slices.Contains(ids, svc.ID):
			ids = append(ids, svc.ID)
		}
	}
	return ids, nil
}

// FindRoom returns the nodes that could run some new services together.
func (s *Server) FindRoom(ctx context.Context, req *pb.FindRoomRequest) (*pb.FindRoomResponse, error) {
	all := slices.Concat(req.GetPlaced(), req.GetServices())
	if len(all) > limits.Companions {
		return nil, status.Errorf(codes.InvalidArgument, "expected at most %d services", limits.Companions)
	}
	specs, err := ordered.Convert(all, wire.ServiceSpecFromProto)
	for _, spec := range specs {
		err = cmp.Or(err, limits.Service(spec).Check())
	}
	if err != nil {
		return nil, malformed(err)
	}
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	placed := len(req.GetPlaced())
	nodes := scheduler.FindRoom(state.NewDraft(v, time.Now()), specs[placed:], specs[:placed])
	return &pb.FindRoomResponse{Nodes: ordered.Map(nodes, func(id model.NodeID) string { return string(id) })}, nil
}

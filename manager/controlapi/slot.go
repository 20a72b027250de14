package controlapi

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s *Server) RebalanceServices(ctx context.Context,
	req *pb.RebalanceServicesRequest) (*pb.RebalanceServicesResponse, error) {
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	if _, isRepeat := repeats.Stored(ctx, v); isRepeat {
		return rebalancing(v), nil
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
	if req.GetDryRun() {
		return out, nil
	}
	ids = slices.DeleteFunc(ids, func(id model.ServiceID) bool { return len(tasks[id]) == 0 })
	var cmds []state.Command
	for _, id := range ids {
		cmds = append(cmds, state.RebalanceService{ID: id, Tasks: tasks[id]})
	}
	if err := s.writeAll(ctx, cmds); err != nil {
		return nil, err
	}
	now := s.b.View()
	for _, id := range ids {
		svc, _ := v.Service(id)
		out.Services = append(out.Services, serviceNow(now, svc))
	}
	return out, nil
}

// rebalancing returns the answer to a repeat: the services whose tasks still move. The moves are no longer known.
func rebalancing(v *state.State) *pb.RebalanceServicesResponse {
	out := &pb.RebalanceServicesResponse{}
	for svc := range v.Services() {
		if !svc.Update.Settled() && svc.Update.Cause.Code == model.CauseRebalancing {
			out.Services = append(out.Services, serviceNow(v, svc))
		}
	}
	return out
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

package controlapi

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s *Server) RollbackService(ctx context.Context, req *pb.ObjectRef) (*pb.Service, error) {
	var (
		svc      model.Service
		warnings []string
	)
	v, err := s.update(ctx, nil, 0, func(v *state.State) (e edit, err error) {
		svc, err = findOwn(ctx, v, (*state.State).FindService, req.GetRef())
		if err != nil {
			return e, err
		}
		cmd, kept, refusal := orchestrator.Rollback(v, svc)
		if refusal != nil {
			return e, status.Error(codes.FailedPrecondition, refusal.Error())
		}
		cmd.KeepsRun = svc.Previous != nil && orchestrator.KeepsRun(v, svc, *svc.Previous)
		if v.Level() >= model.DataLevel { // otherwise it could undo a protection that has arrived meanwhile
			cmd.Version = svc.Meta.Updated
		}
		warnings = slices.Concat(protections.Notes(kept, protections.ByCommand), volumeplacement.In(v).RollbackWarnings(&svc))
		return edit{cmd, svc.Meta.Updated}, nil
	})
	if err != nil {
		return nil, err
	}
	restored := serviceNow(v, svc)
	if now, ok := v.Service(svc.ID); ok {
		restored.Status.Notes = noteFinder{v: v}.ofChange(now.Spec, &svc.Spec)
	}
	restored.Status.Warnings = append(restored.Status.Warnings, warnings...)
	return restored, nil
}

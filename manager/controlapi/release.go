package controlapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s *Server) ReleaseSlot(ctx context.Context, req *pb.ReleaseSlotRequest) (*pb.Service, error) {
	v, svc, err := lookUp(ctx, s, (*state.State).FindService, req.GetService())
	if err == nil {
		err = checkMayChange(ctx, v, svc)
	}
	var node model.Node
	if err == nil && req.GetNode() != "" {
		node, err = found(v.FindNode(req.GetNode()))
	}
	if err != nil {
		return nil, err
	}
	plan, err := planRelease(v, state.ReleaseSlot{Service: svc.ID, Slot: req.GetSlot(), Node: node.ID, Stop: req.GetStop()})
	if err != nil {
		return nil, err
	}
	if _, err := s.checkScope(ctx, plan.Commands); err != nil { // before any folder changes
		return nil, err
	}
	// The new node gets its folders first, because a task may start there at once.
	for _, t := range plan.Tasks {
		plan.Notes = append(plan.Notes, s.chooseFolders(ctx, v, t, plan.Node)...)
	}
	if plan.Commands != nil {
		if _, _, err := s.write(ctx, plan.Commands[0], plan.Commands[1:]...); err != nil {
			return nil, err
		}
	}
	for _, t := range plan.Tasks {
		s.leaveFolders(ctx, v, t, plan.Node)
	}
	m := serviceNow(s.b.View(), svc)
	m.Status.Warnings = s.recent.WithNames(slices.Compact(plan.Notes))
	return m, nil
}

func planRelease(v *state.State, first state.ReleaseSlot) (scheduler.Releases, error) {
	plan, err := scheduler.PlanReleases(v, first, time.Now())
	if r, ok := errors.AsType[*state.Rejection](err); ok {
		return plan, rejected(r)
	}
	if err != nil {
		return plan, status.Error(codes.FailedPrecondition, err.Error())
	}
	return plan, nil
}

// chooseFolders makes a node's folders the current ones of a task, and creates those that it lacks. If a user restores a
// removed node there, a folder without files gets a warning.
func (s *Server) chooseFolders(ctx context.Context, v *state.State, t *model.Task, node model.NodeID) (warnings []string) {
	if node == "" {
		return nil
	}
	slot, _ := v.Slot(t.Service, t.Slot)
	name, restores := volumeplacement.In(v).Name(node), slot.Node != "" && v.Shared().Node(slot.Node) == nil
	for _, m := range binds.Watched(t.Spec) {
		found, _ := s.findPaths(ctx, &pb.FindPathsRequest{ // an error leaves no states
			Paths: []string{m.Source}, Node: string(node), Create: !m.ReadOnly && !binds.NamesFile(m), Choose: !m.ReadOnly,
		})
		switch states := found.GetNodes()[string(node)].GetStates(); {
		case slices.Contains(states, pb.PathState_PATH_STATE_MISSING):
			warnings = append(warnings, fmt.Sprintf("service %s needs %s: copy it to %s, or create it there",
				t.ServiceName, m.Source, name))
		case restores && binds.MayHoldData(m) && slices.Contains(states, pb.PathState_PATH_STATE_EMPTY):
			warnings = append(warnings, fmt.Sprintf("service %s now runs on %s, where %s is empty: if it had files, "+
				"stop the service and restore them", t.ServiceName, name, m.Source))
		}
	}
	return warnings
}

// leaveFolders lets the former node of a slot record that its folders are outdated. A node that does not answer keeps
// its record, which is older than that of the new one.
func (s *Server) leaveFolders(ctx context.Context, before *state.State, t *model.Task, to model.NodeID) {
	slot, _ := before.Slot(t.Service, t.Slot)
	req := &pb.FindPathsRequest{Node: string(slot.Node), Choose: true}
	for _, m := range binds.Watched(t.Spec) {
		if !m.ReadOnly {
			req.Paths = append(req.Paths, m.Source)
		}
	}
	if to != "" {
		req.LeftFor = volumeplacement.In(before).Name(to)
	}
	req.LeftFor = cmp.Or(req.LeftFor, "another node")
	if req.Paths != nil && slot.Node != "" && slot.Node != to {
		_, _ = s.findPaths(ctx, req)
	}
}

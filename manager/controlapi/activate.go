package controlapi

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// volumeReportTime is how long a node may take to report that it has imported a volume, or knows of its activation.
const volumeReportTime = 20 * time.Second

// ActivateVolume makes an imported copy the current one, and lets its services start there.
func (s *Server) ActivateVolume(ctx context.Context,
	req *pb.ActivateVolumeRequest) (*pb.ActivateVolumeResponse, error) {
	if err := model.ValidateVolumeName(req.GetName()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	v, node, err := lookUp(ctx, s, (*state.State).FindNode, req.GetNode())
	if err != nil {
		return nil, err
	}
	if !req.GetDryRun() {
		if v, err = s.awaitImport(ctx, req.GetName(), node); err != nil {
			return nil, err
		}
	}
	s.recent.Expire(time.Now())
	plan, err := volumeplacement.In(v).Activate(req.GetName(), node, &s.recent)
	if err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	for i := range plan.Releases {
		plan.Releases[i].Stop = req.GetStop()
	}
	if plan.Releases != nil {
		if err := s.checkActivation(ctx, v, plan, node); err != nil {
			return nil, err
		}
	}
	if !req.GetDryRun() && plan.Awaited != nil {
		s.recent.AddActivation(req.GetName(), node.ID, time.Now())
	}
	if req.GetDryRun() || plan.Awaited != nil {
		return &pb.ActivateVolumeResponse{Awaited: plan.Awaited}, nil
	}
	answer, err := s.activate(ctx, plan)
	if err != nil {
		return nil, err
	}
	s.recent.EndActivations(plan.Volumes, node.ID)
	if !s.awaitActivation(ctx, v, node.ID) {
		answer.Notes = append(answer.Notes, node.Name()+" has not confirmed the activation: check that it is ready, "+
			"and restore no cluster backup until then")
	}
	return answer, nil
}

// awaitImport returns a state in which a node has reported its import.
func (s *Server) awaitImport(ctx context.Context, name string, n model.Node) (*state.State, error) {
	v, reported := s.awaitState(ctx, volumeReportTime, func(v *state.State) bool {
		// After an import in place, a task may have opened the copy already.
		c, _ := v.Volume(name, n.ID)
		return c.Imported || (c.Current() && !c.Lost())
	})
	if !reported {
		return nil, status.Errorf(codes.FailedPrecondition, "%s reports no imported copy of volume %s", n.Name(), name)
	}
	return v, nil
}

// awaitActivation waits until a node has learned that its imported copies have become current. Until then, a cluster
// restore would undo the decision, and the node would not miss the data if it booted without the disk.
func (s *Server) awaitActivation(ctx context.Context, before *state.State, node model.NodeID) (confirmed bool) {
	_, confirmed = s.awaitState(ctx, volumeReportTime, func(v *state.State) bool {
		for c := range v.Shared().VolumesByNode(node) {
			// The node stops reporting a copy as imported when it learns of the decision.
			if was, _ := before.Volume(c.Name, node); c.Imported && c.Generation > was.Generation {
				return false
			}
		}
		return true
	})
	return confirmed
}

// checkActivation tries the releases on drafts, and asks the node for the sources of the group's bind mounts.
func (s *Server) checkActivation(ctx context.Context, v *state.State, plan volumeplacement.Activation, n model.Node) error {
	for _, r := range plan.Releases {
		if _, err := planRelease(v, r); err != nil {
			return err
		}
	}
	for _, t := range plan.Tasks {
		for _, m := range binds.Watched(t.Spec) {
			// An error leaves no states, and then the task itself tells.
			found, _ := s.FindPaths(ctx, &pb.FindPathsRequest{Paths: []string{m.Source}, Node: string(n.ID)})
			if slices.Contains(found.GetNodes()[string(n.ID)].GetStates(), pb.PathState_PATH_STATE_MISSING) {
				return status.Errorf(codes.FailedPrecondition,
					"service %s also needs %s: restore or create it on %s first", t.ServiceName, m.Source, n.Name())
			}
		}
	}
	return nil
}

func (s *Server) activate(ctx context.Context, plan volumeplacement.Activation) (_ *pb.ActivateVolumeResponse, err error) {
	out := &pb.ActivateVolumeResponse{Notes: s.recent.WithNames(plan.Notes)}
	for _, t := range plan.Tasks {
		if !slices.Contains(out.Services, string(t.Service)) {
			out.Services = append(out.Services, string(t.Service))
		}
	}
	for i, r := range plan.Releases {
		if slot, _ := s.b.View().Slot(r.Service, r.Slot); i > 0 && slot.Node == r.Node {
			continue
		}
		released, err := s.ReleaseSlot(repeats.Preparing(ctx), &pb.ReleaseSlotRequest{
			Service: string(r.Service), Slot: r.Slot, Node: string(r.Node), Stop: r.Stop,
		})
		if err != nil {
			return nil, err
		}
		out.Notes = append(out.Notes, released.GetStatus().GetWarnings()...)
	}
	if plan.Decision != nil {
		_, _, err = s.write(ctx, *plan.Decision)
	}
	return out, err
}

package controlapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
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

// releaseBound releases a slot of a service that a deploy has constrained to the node with its binds. The constraint
// must change, too, and the services that share the data go along.
func (s *Server) releaseBound(ctx context.Context, v *state.State, svc model.Service,
	release state.ReleaseSlot) (*pb.Service, error) {
	home := binds.Node(svc.Spec)
	if slot, _ := v.Slot(svc.ID, release.Slot); slot.Node != "" && slot.Node != home {
		release.Node = cmp.Or(release.Node, home) // a deploy has changed the constraint already
	}
	restores := release.Node != "" && v.Shared().Node(home) == nil
	var group []model.Service
	var to model.Node
	if release.Node != home {
		group = volumeplacement.BindGroup(v, svc)
		targets := slices.DeleteFunc(volumeplacement.BindTargets(v, group), func(n model.Node) bool {
			return release.Node != "" && n.ID != release.Node
		})
		if len(targets) == 0 {
			return nil, status.Errorf(codes.FailedPrecondition, "service %s and those that share its data need "+
				"another node that is active, has containerd and meets their constraints", svc.Spec.Name)
		}
		to = targets[0]
		release.Node = to.ID
	}
	cmds, warnings, err := planRebind(v, release, group)
	if err != nil {
		return nil, err
	}
	for _, member := range group {
		warnings = append(warnings, s.chooseFolders(ctx, member.Spec, to, restores)...)
	}
	if len(cmds) > 0 {
		if _, _, err := s.write(ctx, cmds[0], cmds[1:]...); err != nil {
			return nil, err
		}
	}
	for _, member := range group {
		s.recordFolders(ctx, member.Spec, home, to.Name())
	}
	if group == nil {
		s.recordFolders(ctx, svc.Spec, home, "")
	}
	out := serviceNow(s.b.View(), svc)
	out.Status.Warnings = s.recent.WithNames(warnings)
	return out, nil
}

// planRebind returns the commands that constrain a group of services to the node of a release, and release all their
// slots to there. They share one log entry, so that no task starts in between.
func planRebind(v *state.State, first state.ReleaseSlot, group []model.Service,
) (_ []state.Command, says []string, _ error) {
	d := state.NewDraft(v, time.Now())
	releases := []state.ReleaseSlot{first}
	for _, svc := range group {
		update := state.UpdateService{ID: svc.ID, Spec: binds.Moved(svc.Spec, first.Node)}
		if err := Rejection(d.Do(update)); err != nil {
			return nil, nil, err
		}
		for slot := range v.Slots(svc.ID) {
			releases = append(releases, state.ReleaseSlot{
				Service: svc.ID, Slot: slot.Number, Node: first.Node, Stop: true,
			})
		}
	}
	for i, asked := range releases {
		if slot, _ := d.View().Slot(asked.Service, asked.Slot); i > 0 && slot.Node == first.Node {
			continue
		}
		release, lines, err := scheduler.PlanRelease(d.View(), asked)
		if err != nil {
			return nil, nil, status.Error(codes.FailedPrecondition, err.Error())
		}
		says = append(says, lines...)
		if release == nil {
			continue
		}
		if err := Rejection(d.Do(release)); err != nil {
			return nil, nil, err
		}
	}
	return d.Commands(), says, nil
}

// recordFolders lets a node record that it has the current folders of a service, or that the service has left for
// another. A node that does not answer keeps its record.
func (s *Server) recordFolders(ctx context.Context, spec model.ServiceSpec, node model.NodeID, leftFor string) {
	if paths := binds.Written(spec.Task); paths != nil && node != "" {
		_, _ = s.FindPaths(ctx, &pb.FindPathsRequest{Paths: paths, Node: string(node), Choose: true, LeftFor: leftFor})
	}
}

// chooseFolders makes a node's folders the current ones of a service, and creates those that it lacks. If a user
// restores a removed node there, only a folder without files gets a warning.
func (s *Server) chooseFolders(ctx context.Context, spec model.ServiceSpec, n model.Node, restores bool,
) (warnings []string) {
	if !restores {
		warnings = append(warnings, fmt.Sprintf("service %s now runs on %s, with the files that its binds have there",
			spec.Name, n.Name()))
	}
	for _, m := range spec.Task.Mounts {
		if m.Type != model.MountBind || binds.OfSystem(m.Source) || strings.Contains(m.Source, "{{") {
			continue
		}
		found, _ := s.FindPaths(ctx, &pb.FindPathsRequest{ // an error leaves no states
			Paths: []string{m.Source}, Node: string(n.ID),
			Create: !m.ReadOnly && !binds.NamesFile(m), Choose: !m.ReadOnly,
		})
		states := found.GetNodes()[string(n.ID)].GetStates()
		if len(states) == 0 || states[0] == pb.PathState_PATH_STATE_MISSING {
			warnings = append(warnings, fmt.Sprintf("service %s needs %s: copy it to %s, or create it there",
				spec.Name, m.Source, n.Name()))
		} else if restores && states[0] == pb.PathState_PATH_STATE_EMPTY {
			warnings = append(warnings, fmt.Sprintf("service %s now runs on %s, where %s is empty: if it had files, "+
				"stop the service and restore them", spec.Name, n.Name(), m.Source))
		}
	}
	return warnings
}

package controlapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/binds"
	"github.com/swarmnet/swarmnet/manager/internal/homes"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// releaseBound releases a slot of a service that a deploy has constrained to the node with its binds. The constraint
// must change, too, and the services that share the data go along.
func (s *Server) releaseBound(ctx context.Context, v *state.State, svc swarmnet.Service,
	release state.ReleaseSlot) (*pb.Service, error) {
	home := binds.Node(svc.Spec)
	if slot, _ := v.Slot(svc.ID, release.Slot); slot.Node != "" && slot.Node != home {
		release.Node = cmp.Or(release.Node, home) // a deploy has changed the constraint already
	}
	var group []swarmnet.Service
	var to swarmnet.Node
	if release.Node != home {
		group = homes.BindGroup(v, svc)
		targets := slices.DeleteFunc(homes.BindTargets(v, group), func(n swarmnet.Node) bool {
			return release.Node != "" && n.ID != release.Node
		})
		if len(targets) == 0 {
			return nil, status.Errorf(codes.FailedPrecondition, "service %s and those that share its data need "+
				"another node that is active, has containerd and meets their constraints", svc.Spec.Name)
		}
		to = targets[0]
		release.Node = to.ID
	}
	if _, _, err := s.write(ctx, release); err != nil {
		return nil, err
	}
	var warnings []string
	for _, member := range group {
		warnings = append(warnings, s.chooseFolders(ctx, member.Spec, to)...)
		if err := s.rebind(ctx, member, to.ID); err != nil {
			return nil, err
		}
	}
	out := serviceNow(s.b.View(), svc)
	out.Status.Warnings = append(out.Status.Warnings, warnings...)
	return out, nil
}

// rebind constrains a service to another node, and releases its slots to there.
func (s *Server) rebind(ctx context.Context, svc swarmnet.Service, to swarmnet.NodeID) error {
	var releases []state.Command
	for slot := range s.b.View().Slots(svc.ID) {
		if slot.Node != to {
			releases = append(releases, state.ReleaseSlot{Service: svc.ID, Slot: slot.Number, Node: to, Stop: true})
		}
	}
	update := state.UpdateService{ID: svc.ID, Spec: binds.Moved(svc.Spec, to), Version: svc.Meta.Updated}
	_, _, err := s.write(ctx, update, releases...)
	return err
}

// chooseFolders makes a node's folders the current ones of a service, and creates those that it lacks.
func (s *Server) chooseFolders(ctx context.Context, spec swarmnet.ServiceSpec, n swarmnet.Node) (warnings []string) {
	warnings = append(warnings, fmt.Sprintf("service %s now runs on %s, with the files that its binds have there",
		spec.Name, n.Name()))
	for _, m := range spec.Task.Mounts {
		if m.Type != swarmnet.MountBind || binds.OfSystem(m.Source) || strings.Contains(m.Source, "{{") {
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
		}
	}
	return warnings
}

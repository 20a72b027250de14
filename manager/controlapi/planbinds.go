package controlapi

import (
	"cmp"
	"context"
	"path"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// BindsFunc asks a node for its reports about paths. The value of a path says whether it needs a digest.
type BindsFunc func(context.Context, model.Node, map[string]bool) ([]model.BindReport, error)

// bindsAsker is a Backend that can ask nodes about the sources of bind mounts.
type bindsAsker interface {
	NodeBinds() (ask BindsFunc, done func())
}

// PlanBinds tells what will become of the bind mounts of a deploy.
func (s *Server) PlanBinds(ctx context.Context, req *pb.PlanBindsRequest) (*pb.PlanBindsResponse, error) {
	services, err := ordered.Convert(req.GetServices(), deployedService)
	if err != nil {
		return nil, malformed(err)
	}
	paths := map[string]bool{}
	for _, planned := range services {
		if err := checkBinds(ctx, planned); err != nil {
			return nil, err
		}
		for source, compared := range binds.Paths(planned.Spec.Task) {
			paths[source] = paths[source] || compared
			paths[path.Dir(source)] = paths[path.Dir(source)] // a new folder prefers the node with its parent
		}
	}
	if len(paths) > limits.BindsOfDeploy {
		return nil, status.Errorf(codes.InvalidArgument, "a stack may mount at most %d paths and their parents",
			limits.BindsOfDeploy)
	}
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	if v.Level() < model.DataLevel {
		return nil, status.Errorf(codes.FailedPrecondition, "planning bind mounts needs feature level %d: %v",
			model.DataLevel, state.ErrLevel)
	}
	plan := scheduler.PlanBinds(s.draftWithReports(ctx, v, paths), services, model.NodeID(req.GetPreferredNode()))
	out := &pb.PlanBindsResponse{Moves: map[string]string{}}
	for _, n := range plan.Notes {
		kind := pb.BindNoteKind(n.Kind) + pb.BindNoteKind_BIND_NOTE_KIND_DECISION
		out.Notes = append(out.Notes, &pb.BindNote{Service: n.Service, Path: n.Path, Kind: kind, Text: n.Text})
	}
	for _, f := range plan.Folders {
		out.Folders = append(out.Folders, &pb.NewBindFolder{Node: string(f.Node), Path: f.Path})
	}
	for service, node := range plan.Moves {
		out.Moves[service] = string(node)
	}
	return out, nil
}

// checkBinds refuses a service with a bind mount that the caller may not have.
func checkBinds(ctx context.Context, s scheduler.DeployedService) (err error) {
	for _, m := range s.Spec.Task.Mounts {
		if m.Type == model.MountBind {
			err = cmp.Or(err, checkPath(ctx, m.Source))
		}
	}
	for _, b := range s.Binds {
		err = cmp.Or(err, checkPath(ctx, b.Path))
	}
	return cmp.Or(err, rpcauth.CheckOwn(ctx, "service", s.Spec.Name))
}

func deployedService(m *pb.PlannedService) (scheduler.DeployedService, error) {
	spec, err := wire.ServiceSpecFromProto(m.GetSpec())
	lans, lanErr := ordered.Convert(m.GetLans(), wire.NetworkSpecFromProto)
	planned := ordered.Map(m.GetBinds(), func(b *pb.PlannedBind) volumeplacement.PlannedBind {
		return volumeplacement.PlannedBind{
			Path: b.GetPath(), Relative: b.GetRelative(), MayCreate: b.GetMayCreate(), OnClient: b.GetOnClient(),
		}
	})
	return scheduler.DeployedService{Spec: spec, Binds: planned, LANs: lans}, cmp.Or(err, lanErr, limits.Service(spec).Check())
}

// draftWithReports returns a draft in which the nodes have reported some paths just now. It must never be proposed,
// because only a node's session keeps its reports in order. A node that does not answer keeps its records.
func (s *Server) draftWithReports(ctx context.Context, v *state.State, paths map[string]bool) *state.Draft {
	d := state.NewDraft(v, time.Now())
	asker, ok := askerOf[bindsAsker](s.b)
	if !ok || len(paths) == 0 {
		return d
	}
	var nodes []model.Node
	for n := range v.Nodes() {
		if n.Status.State != model.NodeDown && min(v.Level(), n.Description.FeatureLevel) >= model.DataLevel {
			nodes = append(nodes, n)
		}
	}
	ask, done := asker.NodeBinds()
	defer done()
	fanout.Ask(ctx, s.b.View, nodes, fanout.Limits{Timeout: pathsTimeout, Retry: pathsTimeout},
		func(ctx context.Context, n model.Node) ([]model.BindReport, error) { return ask(ctx, n, paths) },
		func(n model.Node, reports []model.BindReport, _ error) {
			d.Do(state.ReportBinds{Node: n.ID, Epoch: n.Epoch, Reports: reports})
		})
	return d
}

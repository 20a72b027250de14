package stack

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// The managers place tasks by the sources of their bind mounts. A deploy only tells them what its files say about those,
// prints their answer, and creates the folders that it names.

// planBinds rewrites the bind mounts of the stack, and adds what the managers will make of them.
func (p *Plan) planBinds(ctx context.Context) error {
	if !slices.ContainsFunc(p.stack.Services, func(s compose.Service) bool { return binds.Watched(s.Spec.Task) != nil }) {
		return nil
	}
	nodes, err := p.client.Nodes(ctx)
	if err != nil {
		return err
	}
	conn, err := p.client.Dial(ctx)
	if err != nil {
		return err
	}
	control := pb.NewControlClient(conn)
	p.stack.Services, p.stack.Secrets = slices.Clone(p.stack.Services), slices.Clip(p.stack.Secrets)
	for i := range p.stack.Services {
		s := &p.stack.Services[i]
		s.Spec.Labels, s.Spec.Task.Mounts = maps.Clone(s.Spec.Labels), slices.Clone(s.Spec.Task.Mounts)
		s.Binds = only(s.Binds, func(m compose.Bind) bool { return !binds.OfSystem(m.Source) })
	}
	if err := p.sendFiles(ctx, control, nodes); err != nil {
		return err
	}
	cluster, err := control.GetCluster(ctx, &pb.GetClusterRequest{})
	if err != nil {
		return err
	}
	isOld := func(n ops.Node) bool { return isReady(&n) && n.Description.FeatureLevel < model.DataLevel }
	if cluster.GetFeatureLevel() < model.DataLevel || slices.ContainsFunc(nodes, isOld) {
		return p.planBindsDuringUpgrade(ctx, control, nodes, cluster.GetFeatureLevel())
	}
	req := &pb.PlanBindsRequest{}
	for _, n := range only(nodes, func(n ops.Node) bool { return n.Self() }) {
		req.PreferredNode = string(n.ID)
	}
	for i := range p.stack.Services {
		p.completeBinds(&p.stack.Services[i])
	}
	ownersFirst := func(a, b compose.Service) int { return cmp.Compare(a.Spec.Task.SidecarOf(), b.Spec.Task.SidecarOf()) }
	for _, s := range slices.SortedStableFunc(slices.Values(p.stack.Services), ownersFirst) {
		req.Services = append(req.Services, p.plannedService(s))
	}
	plan, err := control.PlanBinds(ctx, req)
	if status.Code(err) == codes.PermissionDenied { // a dry run of the read-only role
		return nil
	}
	p.takeBindPlan(plan)
	return err
}

// stored returns the spec that the cluster has for a service, or a zero one.
func (p *Plan) stored(s *compose.Service) model.ServiceSpec {
	for _, has := range p.cluster.services {
		if has.Spec.Name == s.Spec.Name {
			return has.Spec
		}
	}
	return model.ServiceSpec{}
}

// bindOf returns a service's bind of a source.
func bindOf(s model.ServiceSpec, source string) (model.Mount, bool) {
	for _, m := range s.Task.Mounts {
		if m.Type == model.MountBind && m.Source == source {
			return m, true
		}
	}
	return model.Mount{}, false
}

func mayCreate(m compose.Bind) bool {
	return m.CreateSource || (!m.MustExist && !binds.NamesFile(m.Mount))
}

// completeBinds marks a service that needs its relative paths, and decides which sources its tasks create. They create no folder
// with data, because that would hide its loss. A stored mount keeps its setting, so that its tasks are not replaced.
func (p *Plan) completeBinds(s *compose.Service) {
	was := p.stored(s)
	for _, m := range s.Binds {
		// The rules for data and scratch space place the other services.
		if m.Relative && (m.ReadOnly || !binds.FollowsData(s.Spec) || s.Spec.Mode.IsJob()) {
			s.Spec.Labels[ownlabels.RelativeBinds] = "true"
		}
		if old, isStored := bindOf(was, m.Source); isStored && mayCreate(m) && !s.Spec.Mode.PerNode() {
			setCreateSource(s, m.Source, old.CreateSource)
		} else if old.CreateSource && mayCreate(m) {
			setCreateSource(s, m.Source, true)
		} else if binds.MayHoldData(m.Mount) && binds.FollowsData(s.Spec) {
			setCreateSource(s, m.Source, false)
		}
		if m.Relative && p.client.Remote != nil && binds.MayHoldData(m.Mount) {
			p.decide(m.Place, "%s is a path on the node, and not on this machine", m.Source)
		}
	}
}

func setCreateSource(s *compose.Service, source string, create bool) {
	for i, m := range s.Spec.Task.Mounts {
		if m.Type == model.MountBind && m.Source == source {
			s.Spec.Task.Mounts[i].CreateSource = create
		}
	}
}

// plannedService returns the settings that decide a service's nodes.
func (p *Plan) plannedService(s compose.Service) *pb.PlannedService {
	spec := placementOf(s.Spec)
	spec.Name, spec.Ports, spec.MaxConcurrent = s.Spec.Name, s.Spec.Ports, s.Spec.MaxConcurrent
	spec.Task.Restart = s.Spec.Task.Restart
	planned := &pb.PlannedService{Spec: wire.ServiceSpecToProto(spec), Lans: ordered.Map(p.lansOf(s.Spec), wire.NetworkSpecToProto)}
	for _, m := range s.Binds {
		planned.Binds = append(planned.Binds, &pb.PlannedBind{
			Path: m.Source, Relative: m.Relative, MayCreate: mayCreate(m), OnClient: m.Relative && hasFiles(m.Local),
		})
	}
	return planned
}

// hasFiles reports whether a path of this machine is a file, or a folder with some.
func hasFiles(path string) bool {
	entries, _ := os.ReadDir(path)
	info, err := os.Stat(path)
	return err == nil && (!info.IsDir() || len(entries) > 0)
}

func (p *Plan) takeBindPlan(plan *pb.PlanBindsResponse) {
	p.moved = plan.GetMoves()
	for i := range p.stack.Services {
		s := &p.stack.Services[i]
		for _, f := range plan.GetFolders() {
			if f.GetNode() == "" && s.Spec.Mode.PerNode() {
				setCreateSource(s, f.GetPath(), true)
			}
		}
		for _, n := range only(plan.GetNotes(), func(n *pb.BindNote) bool { return n.GetService() == s.Spec.Name }) {
			at := s.At("volumes")
			if i := slices.IndexFunc(s.Binds, func(m compose.Bind) bool { return m.Source == n.GetPath() }); i >= 0 {
				at = s.Binds[i].Place
			}
			switch n.GetKind() {
			case pb.BindNoteKind_BIND_NOTE_KIND_DECISION:
				p.decide(at, "%s", n.GetText())
			case pb.BindNoteKind_BIND_NOTE_KIND_WARNING:
				p.warn(at, "%s", n.GetText())
			default:
				p.refuse(at, "%s", n.GetText())
			}
		}
	}
	p.folders = only(plan.GetFolders(), func(f *pb.NewBindFolder) bool { return f.GetNode() != "" })
}

// createFolders creates the planned folders.
func (p *Plan) createFolders(ctx context.Context) error {
	return parallel.Each(p.folders, func(f *pb.NewBindFolder) error {
		conn, err := p.client.Dial(ctx)
		if err != nil {
			return err
		}
		req := &pb.FindPathsRequest{Paths: []string{f.GetPath()}, Node: f.GetNode(), Create: true}
		found, err := pb.NewControlClient(conn).FindPaths(ctx, req)
		if text := found.GetNodes()[f.GetNode()].GetError(); text != "" {
			err = errors.New(text)
		}
		return explained("create "+f.GetPath()+" on node "+model.ShortID(f.GetNode()), err)
	})
}

// followFolder releases a stored service to the node to which a user has moved its folder.
func (s *service) followFolder(ctx context.Context, c ops.Client) error {
	conn, err := c.Dial(ctx)
	if err != nil {
		return err
	}
	req := &pb.ReleaseSlotRequest{Service: s.Spec.Name, Slot: 1, Node: s.movesTo, Stop: true}
	_, err = pb.NewControlClient(conn).ReleaseSlot(ctx, req)
	return err
}

// pathAnswers has the answers of FindPaths, by path and node. The read-only role gets none.
type pathAnswers map[string]map[model.NodeID]pathAnswer

type pathAnswer struct {
	state   pb.PathState
	details *pb.PathDetails
}

func findPaths(ctx context.Context, control pb.ControlClient, paths []string) (pathAnswers, error) {
	slices.Sort(paths)
	answers := pathAnswers{}
	for some := range slices.Chunk(slices.Compact(paths), limits.BindsInReport) {
		found, err := control.FindPaths(ctx, &pb.FindPathsRequest{Paths: some})
		if status.Code(err) == codes.PermissionDenied {
			return answers, nil
		} else if err != nil {
			return nil, err
		}
		for i, path := range some {
			answers[path] = map[model.NodeID]pathAnswer{}
			for id, n := range found.GetNodes() {
				if i < min(len(n.GetStates()), len(n.GetDetails())) {
					answers[path][model.NodeID(id)] = pathAnswer{n.GetStates()[i], n.GetDetails()[i]}
				}
			}
		}
	}
	return answers, nil
}

func isReady(n *ops.Node) bool { return n.Status.State == model.NodeReady }

// eligible returns the nodes that meet the constraints of a service.
func eligible(nodes []ops.Node, s model.ServiceSpec) []ops.Node {
	matches := s.Task.Placement.Matcher()
	return only(nodes, func(n ops.Node) bool { return matches(n.Node) })
}

package controlapi

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// SizesFunc asks a node for the sizes of volumes.
type SizesFunc func(ctx context.Context, n model.Node, names []string) (map[string]uint64, error)

// sizesAsker is a Backend that can ask nodes for the sizes of volumes.
type sizesAsker interface {
	VolumeSizes() (sizes SizesFunc, done func())
}

// ListClusterVolumes returns the volumes of all nodes.
func (s *Server) ListClusterVolumes(ctx context.Context,
	req *pb.ListClusterVolumesRequest) (*pb.ListClusterVolumesResponse, error) {
	p, err := s.page(ctx, req)
	if err != nil {
		return nil, err
	}
	all := p.v.Shared().Volumes()
	if req.GetName() != "" {
		all = slices.Values(p.v.Shared().Copies(req.GetName()))
	}
	f, out := volumeplacement.In(p.v), &pb.ListClusterVolumesResponse{}
	needs, conditions := f.Needs(""), map[string]map[model.NodeID]volumeplacement.Condition{}
	ofRollbacks, remote := f.RollbackNeeds(), remoteUsers(p.v)
	exists := func(c *model.VolumeCopy) bool { return !c.Missing || c.Lost() }
	fillPage(s, p, filter(all, exists), into(&out.Volumes, func(c *model.VolumeCopy) *pb.ClusterVolume {
		if conditions[c.Name] == nil {
			conditions[c.Name] = volumeplacement.Conditions(p.v, c.Name)
		}
		condition, users := conditions[c.Name][c.Node], slices.Concat(needs[c.ID], ofRollbacks[c.ID])
		if remote[c.Name] != nil && (c.Remote || condition == volumeplacement.Empty) {
			condition, users = volumeplacement.Remote, append(users, remote[c.Name]...)
		}
		return &pb.ClusterVolume{
			Copy: wire.VolumeCopyToProto(*c), NodeName: f.Name(c.Node), State: string(condition),
			Services: slices.Compact(slices.Sorted(slices.Values(users))),
		}
	}))
	out.NextPageToken = p.next
	if asker, ok := s.b.(sizesAsker); ok && req.GetSizes() {
		ask, done := asker.VolumeSizes()
		defer done()
		s.addSizes(ctx, ask, out.Volumes)
	}
	return out, nil
}

// remoteUsers returns the services that mount a server under the name of each volume.
func remoteUsers(v *state.State) map[string][]string {
	users := map[string][]string{}
	for svc := range v.Shared().Services() {
		for _, m := range svc.Spec.Task.Mounts {
			if m.Volume.Remote() && !svc.Removing {
				users[m.Source] = append(users[m.Source], svc.Spec.Name)
			}
		}
	}
	return users
}

// addSizes asks the connected nodes for the sizes of their volumes, all at the same time.
func (s *Server) addSizes(ctx context.Context, ask SizesFunc, volumes []*pb.ClusterVolume) {
	byNode := map[string]map[string]*pb.ClusterVolume{}
	for _, m := range volumes {
		c := m.GetCopy()
		if byNode[c.GetNode()] == nil {
			byNode[c.GetNode()] = map[string]*pb.ClusterVolume{}
		}
		byNode[c.GetNode()][c.GetReport().GetName()] = m
	}
	nodes := filter(s.b.View().Nodes(), func(n model.Node) bool { return isReady(n) && byNode[string(n.ID)] != nil })
	fanout.Ask(ctx, s.b.View, slices.Collect(nodes), fanout.Limits{Retry: fanout.Briefly},
		func(ctx context.Context, n model.Node) (map[string]uint64, error) {
			return ask(ctx, n, slices.Sorted(maps.Keys(byNode[string(n.ID)])))
		},
		func(n model.Node, sizes map[string]uint64, _ error) { // the list shows missing sizes as unknown
			for name, size := range sizes {
				if m := byNode[string(n.ID)][name]; m != nil {
					m.Size = &pb.VolumeSize{Bytes: size}
				}
			}
		})
}

// ForgetVolume gives up the copies of a volume that are lost, or whose nodes were removed.
func (s *Server) ForgetVolume(ctx context.Context, req *pb.ForgetVolumeRequest) (*pb.ForgetVolumeResponse, error) {
	if err := model.ValidateVolumeName(req.GetName()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if err := rpcauth.CheckOwn(ctx, "volume", req.GetName()); err != nil {
		return nil, err
	}
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	out := &pb.ForgetVolumeResponse{}
	var cmds []state.Command
	for _, c := range v.Shared().Copies(req.GetName()) {
		node := volumeplacement.In(v).Name(c.Node)
		named := slices.Contains([]string{"", node, string(c.Node), model.ShortID(c.Node)}, req.GetNode())
		if !named || !v.Gone(c) {
			continue
		}
		cmds = append(cmds, state.ForgetVolume{Name: c.Name, Node: c.Node})
		out.Nodes = append(out.Nodes, node)
	}
	if out.Nodes == nil {
		return nil, status.Errorf(codes.FailedPrecondition, "no such copy of volume %s is missing or on a removed "+
			"node: see `swarmnet volume ls --cluster`", req.GetName())
	}
	return out, s.writeAll(ctx, cmds)
}

// createWithCompanions creates a service, and prepares its new volumes for the services that its client stores next.
func (s *Server) createWithCompanions(ctx context.Context, svc model.Service, req *pb.CreateServiceRequest,
	further []state.Command) error {
	if len(req.GetCompanions()) > limits.Companions {
		return status.Errorf(codes.InvalidArgument, "expected at most %d companions", limits.Companions)
	}
	var companions []model.ServiceSpec
	for _, m := range req.GetCompanions() {
		spec, err := wire.ServiceSpecFromProto(m)
		if err == nil {
			err = limits.Service(spec).Check()
		}
		if err == nil { // otherwise it is refused when the client stores it
			companions = append(companions, spec)
		}
	}
	if companions != nil {
		paths := binds.Paths(svc.Spec.Task) // the nodes report those of new services only later
		for _, c := range companions {
			for path, compared := range binds.Paths(c.Task) {
				paths[path] = paths[path] || compared
			}
		}
		s.placing.Lock()
		defer s.placing.Unlock()
		if reserve := scheduler.PlanFirstUse(s.draftWithReports(ctx, s.b.View(), paths), svc, companions); reserve != nil {
			further = append(further, reserve)
		}
	}
	isNew := func(u model.VolumeUse) bool { return s.b.View().LastDecision(u.Name) == 0 }
	choosesNode := !svc.Spec.SpreadsVolumes() && slices.ContainsFunc(svc.Spec.Task.LocalVolumes(), isNew)
	svc.AwaitsCompanions = req.GetMoreMayFollow() && choosesNode
	_, _, err := s.write(ctx, state.CreateService{Service: svc}, further...)
	return err
}

package dashboard

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	readTimeout = 20 * time.Second
	// silentAfter is the time after which a manager that has not answered a small request no longer counts as live.
	silentAfter = 3 * time.Second
)

// snapshot is one read of the cluster. Some lists may be newer than revision, so references may be dangling.
type snapshot struct {
	id        string
	epoch     uint64
	revision  uint64
	encrypts  bool      // all overlay networks
	asOf      time.Time // if not zero, the manager has no quorum, and its state is from this time
	managers  []*pb.ManagerStatus
	nodes     []model.Node
	networks  []ops.Network
	services  []serviceWithStatus
	floating  []model.FloatingAddress
	tasks     []model.Task
	endpoints []model.Endpoint
}

type serviceWithStatus struct {
	model.Service
	model.ServiceStatus
}

// read reads the cluster without its tasks. If nothing has changed, it returns last after a single small request.
// It calls onSilence if that request is late.
func (a api) read(ctx context.Context, last *snapshot, onSilence func()) (*snapshot, error) {
	ctx, cancel := context.WithTimeout(wire.AcceptOld(ctx), readTimeout)
	defer cancel()
	var header metadata.MD
	managers := &pb.ListNodesRequest{Roles: []pb.Role{pb.Role_ROLE_MANAGER}}
	late := time.AfterFunc(silentAfter, onSilence)
	head, err := a.control.ListNodes(ctx, managers, grpc.Header(&header))
	late.Stop()
	if err != nil {
		return nil, err
	}
	s := &snapshot{revision: head.GetRevision(), managers: head.GetManagers()}
	s.asOf, _ = wire.OldAsOf(header)
	if last != nil && last.revision == s.revision && last.asOf.Equal(s.asOf) &&
		slices.EqualFunc(last.managers, s.managers, func(a, b *pb.ManagerStatus) bool { return proto.Equal(a, b) }) {
		return last, nil
	}
	g, ctx := panics.WithContext(ctx)
	g.Go(func() error {
		c, err := a.control.GetCluster(ctx, &pb.GetClusterRequest{})
		s.id, s.epoch = c.GetId(), c.GetEpoch()
		s.encrypts = c.GetSpec().GetEncryption().GetAll()
		return err
	})
	g.Go(func() (err error) { s.nodes, err = a.nodes(ctx); return err })
	g.Go(func() (err error) { s.networks, err = ops.ClusterNetworks(ctx, a.control, nil); return err })
	g.Go(func() (err error) { s.services, err = a.services(ctx); return err })
	g.Go(func() (err error) { s.floating, err = ops.ListFloatingAddresses(ctx, a.control); return err })
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return s, nil
}

func (a api) nodes(ctx context.Context) ([]model.Node, error) {
	r, err := a.control.ListNodes(ctx, &pb.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	return decodeAll(r.GetNodes(), wire.NodeFromProto)
}

func (a api) services(ctx context.Context) ([]serviceWithStatus, error) {
	r, err := a.control.ListServices(ctx, &pb.ListServicesRequest{})
	if err != nil {
		return nil, err
	}
	return decodeAll(r.GetServices(), func(m *pb.Service) (s serviceWithStatus, err error) {
		if s.Service, err = wire.ServiceFromProto(m); err == nil {
			s.ServiceStatus, err = wire.ServiceStatusFromProto(m.GetStatus())
		}
		return s, err
	})
}

func decodeAll[M, T any](messages []M, decode func(M) (T, error)) ([]T, error) {
	var out []T
	for _, m := range messages {
		v, err := decode(m)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	return out, nil
}

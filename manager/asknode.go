package manager

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// DiffNode implements controlapi.Backend. It does not forward a request that comes from another manager.
func (m *Manager) DiffNode(ctx context.Context, n model.Node) (*pb.NodeDiff, error) {
	if n.Status.Manager == m.cfg.Identity.NodeID() {
		return m.dispatcher.Diff(ctx, n.ID)
	}
	holder, ok := m.View().Node(n.Status.Manager)
	if !ok || rpcauth.Peer(ctx).Kind == ca.KindManager {
		return nil, status.Errorf(codes.Unavailable, "node %s is changing to another manager: try again", n.Name())
	}
	conn, err := m.dial(ctx, holder.Description.APIAddr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return pb.NewControlClient(conn).DiffNode(ctx, &pb.ObjectRef{Ref: string(n.ID)})
}

// NodeLogs implements controlapi.Backend.
func (m *Manager) NodeLogs() (logs controlapi.LogsFunc, done func()) {
	ask, done := m.askNodes()
	return func(ctx context.Context, n model.Node, q *pb.LogsQuestion) (*pb.LogsAnswer, error) {
		a, err := ask(ctx, n, &pb.Question{What: &pb.Question_Logs{Logs: q}})
		return a.GetLogs(), err
	}, done
}

// TunnelPortHolders returns a function that asks a node what has a UDP port. done closes its connections.
func (m *Manager) TunnelPortHolders() (holder controlapi.HolderFunc, done func()) {
	ask, done := m.askNodes()
	return func(ctx context.Context, n model.Node, port uint16) (string, error) {
		a, err := ask(ctx, n, &pb.Question{What: &pb.Question_TunnelPort{TunnelPort: uint32(port)}})
		return a.GetPortHolder(), err
	}, done
}

// FloatingProbes returns a function that asks a node about a floating address. done closes its connections.
func (m *Manager) FloatingProbes() (probe controlapi.FloatingFunc, done func()) {
	ask, done := m.askNodes()
	return func(ctx context.Context, n model.Node, spec *pb.FloatingSpec) (*pb.FloatingAnswer, error) {
		a, err := ask(ctx, n, &pb.Question{What: &pb.Question_Floating{Floating: spec}})
		return a.GetFloating(), err
	}, done
}

// VolumeSizes returns a function that asks a node for the sizes of volumes. done closes its connections.
func (m *Manager) VolumeSizes() (sizes controlapi.SizesFunc, done func()) {
	ask, done := m.askNodes()
	return func(ctx context.Context, n model.Node, names []string) (map[string]uint64, error) {
		q := &pb.Question_VolumeSizes{VolumeSizes: &pb.VolumeNames{Names: names}}
		a, err := ask(ctx, n, &pb.Question{What: q})
		return a.GetVolumeSizes().GetSizes(), err
	}, done
}

// DockerVolumes returns a function that asks a node about Docker's volumes. done closes its connections.
func (m *Manager) DockerVolumes() (find controlapi.DockerVolumesFunc, done func()) {
	ask, done := m.askNodes()
	return func(ctx context.Context, n model.Node, names []string) (map[string]string, error) {
		q := &pb.Question_DockerVolumes{DockerVolumes: &pb.VolumeNames{Names: names}}
		a, err := ask(ctx, n, &pb.Question{What: q})
		return a.GetDockerVolumes().GetDirs(), err
	}, done
}

// NodePaths returns a function that asks a node about paths. done closes its connections.
func (m *Manager) NodePaths() (find controlapi.PathsFunc, done func()) {
	ask, done := m.askNodes()
	return func(ctx context.Context, n model.Node, req *pb.FindPathsRequest) (*pb.NodePaths, error) {
		a, err := ask(ctx, n, &pb.Question{What: &pb.Question_Paths{Paths: req}})
		return a.GetPaths(), err
	}, done
}

// NodeBinds returns a function that asks a node about the sources of bind mounts. done closes its connections.
func (m *Manager) NodeBinds() (_ controlapi.BindsFunc, done func()) {
	ask, done := m.askNodes()
	return func(ctx context.Context, n model.Node, paths map[string]bool) ([]model.BindReport, error) {
		a, err := ask(ctx, n, &pb.Question{What: &pb.Question_Binds{Binds: &pb.WatchBinds{Paths: paths}}})
		if err != nil {
			return nil, err
		}
		return wire.BindReportsFromProto(a.GetBinds().GetReports())
	}, done
}

// askFunc sends a question to a node, through the manager that holds the node's session.
type askFunc func(context.Context, model.Node, *pb.Question) (*pb.Answer, error)

// askNodes returns a function for many questions. It keeps its connections to other managers until done is called.
func (m *Manager) askNodes() (ask askFunc, done func()) {
	var mu sync.Mutex
	conns := map[string]*grpc.ClientConn{} // by address
	connect := func(ctx context.Context, addr string) (*grpc.ClientConn, error) {
		mu.Lock()
		defer mu.Unlock()
		if c := conns[addr]; c != nil {
			return c, nil
		}
		c, err := m.dial(ctx, addr)
		if err == nil {
			conns[addr] = c
		}
		return c, err
	}
	ask = func(ctx context.Context, n model.Node, q *pb.Question) (*pb.Answer, error) {
		req := &pb.AskRequest{Node: string(n.ID), Question: q}
		if n.Status.Manager == m.cfg.Identity.NodeID() {
			return m.dispatcher.Ask(ctx, req)
		}
		members := m.Raft().Members
		i := slices.IndexFunc(members, func(p raftnode.Member) bool { return p.NodeID == string(n.Status.Manager) })
		if i < 0 {
			return nil, status.Error(codes.Unavailable, "the node is changing to another manager: try again")
		}
		conn, err := connect(ctx, members[i].Addr)
		if err != nil {
			return nil, err
		}
		answer, err := pb.NewDispatcherClient(conn).Ask(ctx, req)
		if status.Code(err) == codes.Unavailable && conn.GetState() != connectivity.Ready { // the error is gRPC's own
			holder, _ := m.View().Node(n.Status.Manager)
			return nil, status.Errorf(codes.Unavailable, "its session is with manager %s, which does not answer", holder.Name())
		}
		return answer, err
	}
	return ask, func() {
		for _, c := range conns {
			c.Close()
		}
	}
}

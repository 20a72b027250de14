package manager

import (
	"context"
	"net"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// dial opens a connection to another manager. If their link is broken, a third manager carries the connection.
func (m *Manager) dial(_ context.Context, addr string) (*grpc.ClientConn, error) {
	dialer := relay.Dialer{Direct: dialTCP, Via: m.otherMembers(), Connect: m.dialDirectly}
	if !slices.Contains(dialer.Via, addr) {
		return m.dialDirectly(addr)
	}
	return m.connect(addr, append(m.cfg.Identity.DialOptions(), grpc.WithContextDialer(dialer.Dial)))
}

func (m *Manager) dialDirectly(addr string) (*grpc.ClientConn, error) {
	return m.connect(addr, m.cfg.Identity.DialOptions())
}

// connect makes each connection of a manager.
func (m *Manager) connect(addr string, options ...[]grpc.DialOption) (*grpc.ClientConn, error) {
	if sim := m.cfg.Simulator; sim != nil {
		options = append(options, sim.DialOptions())
	}
	return grpc.NewClient("passthrough:///"+addr, slices.Concat(options...)...)
}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// otherMembers returns the addresses of the other managers.
func (m *Manager) otherMembers() (addrs []string) {
	st := m.Raft()
	for _, p := range st.Members {
		if p.ID != st.ID {
			addrs = append(addrs, p.Addr)
		}
	}
	return addrs
}

func (s *relayServer) Detour(stream pb.Relay_DetourServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if !slices.Contains(s.m.otherMembers(), first.GetTarget()) {
		return status.Error(codes.NotFound, "no other manager has this address")
	}
	if err := s.reserve(stream.Context()); err != nil {
		return err
	}
	conn, err := dialTCP(stream.Context(), first.GetTarget())
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	defer conn.Close()
	if err := stream.Send(&pb.Chunk{}); err != nil {
		return err
	}
	return relay.Splice(conn.(*net.TCPConn), stream)
}

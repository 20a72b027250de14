package manager

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/rpc/readonly"
	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// api returns the services of this manager.
func (m *Manager) api(raft pb.RaftServer) API {
	guard := m.Guard()
	register := func(s grpc.ServiceRegistrar) {
		pb.RegisterCAServer(s, m.ca)
		pb.RegisterControlServer(s, m.ControlServer())
		pb.RegisterAccessServer(s, m.AccessServer())
		pb.RegisterArchiveServer(s, m.ArchiveServer())
		pb.RegisterAutolockServer(s, m.AutolockServer())
		pb.RegisterDiagnosisServer(s, m.DiagnosisServer())
		pb.RegisterDispatcherServer(s, m.dispatcher)
		pb.RegisterImageTagsServer(s, m.ImageTagsServer())
		pb.RegisterImageUseServer(s, m.ImageUseServer())
		pb.RegisterPresenceServer(s, m.dispatcher.PresenceServer())
		pb.RegisterRaftMembershipServer(s, membershipServer{m: m})
		pb.RegisterRaftServer(s, raft)
		pb.RegisterRelayServer(s, m.relay)
		pb.RegisterSuccessionServer(s, successionServer{m: m})
	}
	return API{
		Register: register,
		Unary:    []grpc.UnaryServerInterceptor{guard.Unary, m.guardUnaryLevel},
		Stream:   []grpc.StreamServerInterceptor{guard.Stream, m.guardStreamLevel},
	}
}

// streamWorkers is the number of goroutines that serve one call after the other. Others serve a single call, for which
// their stack has to grow each time.
const streamWorkers = 64

// serve serves the APIs on the listener until ctx ends.
func (m *Manager) serve(ctx context.Context, raft pb.RaftServer) error {
	api := m.api(raft)
	if sim := m.cfg.Simulator; sim != nil {
		sim.Serve(ctx, api)
		return nil
	}
	contain := readonly.Options(rpcauth.API(), m.cfg.Logger)
	guards := []grpc.ServerOption{grpc.ChainUnaryInterceptor(api.Unary...), grpc.ChainStreamInterceptor(api.Stream...)}
	opts := append(slices.Concat(guards, contain, m.cfg.Identity.ServerOptions(), StandardOptions()),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 10 * time.Second, Timeout: roundtrip.Gap}),
		grpc.NumStreamWorkers(streamWorkers), grpc.ChainUnaryInterceptor(m.ServeOnce))
	s := grpc.NewServer(opts...)
	api.Register(s)
	ServeStandard(s, m.Health)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := s.Serve(m.listener); !errors.Is(err, grpc.ErrServerStopped) { // stopped before it started
			return err
		}
		return nil
	})
	g.Go(func() error {
		m.serveSecond(s)
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		if m.hasLeftGroup() {
			m.finishCalls(s)
		}
		// Sessions and watches never end by themselves. Their clients reconnect to another manager.
		s.Stop()
		return nil
	})
	return g.Wait()
}

// MaxMessage limits the size of received messages, including those of unknown callers. The largest valid ones come from
// members of the group.
const MaxMessage = 16 << 20 // bytes

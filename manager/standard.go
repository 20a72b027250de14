package manager

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// handshakeTimeout ends a connection that sends nothing, because a server's stop waits for it.
const handshakeTimeout = 9 * time.Second

// StandardOptions returns the options that all servers of the API have.
func StandardOptions() []grpc.ServerOption {
	// By default, gRPC hangs up on a client that pings more often than every 5 minutes.
	pings := keepalive.EnforcementPolicy{MinTime: 500 * time.Millisecond, PermitWithoutStream: true}
	return []grpc.ServerOption{
		grpc.KeepaliveEnforcementPolicy(pings), grpc.ConnectionTimeout(handshakeTimeout), grpc.MaxRecvMsgSize(MaxMessage),
	}
}

// Health returns the state of a service, and whether it exists. If try is set, it may take a moment to try the service.
type Health func(ctx context.Context, service string, try bool) (serving, known bool)

// ServeStandard registers reflection of all services of s, and health checks.
func ServeStandard(s *grpc.Server, health Health) {
	healthpb.RegisterHealthServer(s, healthServer{state: health})
	reflection.Register(s)
}

// Health is the Health of a manager's port. The whole server, "", needs to read, and Control also to write.
func (m *Manager) Health(ctx context.Context, service string, try bool) (serving, known bool) {
	writes := service == pb.Control_ServiceDesc.ServiceName
	switch {
	case service != "" && !writes:
		return false, false
	case !try:
		return m.Serving(), true
	}
	return m.tryRead(ctx) && (!writes || m.tryDisk(ctx)), true
}

// tryRead reports whether this manager has the newest state. It waits for an election that has just begun.
func (m *Manager) tryRead(ctx context.Context) bool {
	_, hasState := m.View().Cluster()
	hopeless := !hasState || m.Leaderless() > controlapi.ElectionTime || m.witness() != "" || m.Raft().DiskFull
	return !hopeless && m.Linearize(ctx) == nil
}

// tryDisk reports whether the disk answers. An idle manager would only notice a hung disk with a client's change.
func (m *Manager) tryDisk(ctx context.Context) bool {
	ctx, cancel := lag.WithTimeout(ctx, answerTimeout)
	defer cancel()
	select {
	case synced := <-m.diskTrial.DoChan("", func() (any, error) { return nil, m.cfg.FS.SyncDir(m.cfg.DataDir) }):
		return synced.Err == nil
	case <-ctx.Done():
		return false
	}
}

type healthServer struct {
	healthpb.UnimplementedHealthServer
	state Health
}

func (h healthServer) Check(ctx context.Context, req *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	serving, known := h.state(ctx, req.GetService(), true)
	if !known {
		return nil, status.Errorf(codes.NotFound, "service %q does not exist: reflection lists them", req.GetService())
	}
	return healthResponse(serving), wire.MarkRecognisesRepeats(ctx)
}

func healthResponse(serving bool) *healthpb.HealthCheckResponse {
	if serving {
		return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}
	}
	return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_NOT_SERVING}
}

// Watch sends each change of the state. It looks once a second, because most connections have no watch.
func (h healthServer) Watch(req *healthpb.HealthCheckRequest, stream grpc.ServerStreamingServer[healthpb.HealthCheckResponse]) error {
	var last healthpb.HealthCheckResponse_ServingStatus
	for {
		serving, known := h.state(stream.Context(), req.GetService(), false)
		now := healthResponse(serving)
		if !known {
			now.Status = healthpb.HealthCheckResponse_SERVICE_UNKNOWN
		}
		if now.GetStatus() != last {
			if err := stream.Send(now); err != nil {
				return err
			}
			last = now.GetStatus()
		}
		select {
		case <-stream.Context().Done():
			return status.FromContextError(stream.Context().Err()).Err()
		case <-time.After(pulse.In(time.Second)):
		}
	}
}

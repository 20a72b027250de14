package manager

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
)

// ServeStandard registers reflection of all services of s, and health checks. health returns the state of a service,
// and whether it exists.
func ServeStandard(s *grpc.Server, health func(service string) (serving, known bool)) {
	healthpb.RegisterHealthServer(s, healthServer{state: health})
	reflection.Register(s)
}

type healthServer struct {
	healthpb.UnimplementedHealthServer
	state func(service string) (serving, known bool)
}

func (h healthServer) Check(_ context.Context, req *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	serving, known := h.state(req.GetService())
	if !known {
		return nil, status.Errorf(codes.NotFound, "service %q does not exist: reflection lists them", req.GetService())
	}
	return healthResponse(serving), nil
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
		serving, known := h.state(req.GetService())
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

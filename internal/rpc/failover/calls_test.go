package failover

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/test/bufconn"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// fakeManager notes the request ids of its rollbacks.
type fakeManager struct {
	pb.UnimplementedControlServer
	healthpb.UnimplementedHealthServer
	isOld, crashes bool
	// isHealthy is closed when it may answer health checks.
	isHealthy chan struct{}
	crash     func()

	mu  sync.Mutex
	ids []string
}

func (m *fakeManager) Check(ctx context.Context, _ *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	select {
	case <-m.isHealthy:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	serving := &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}
	if m.isOld {
		return serving, nil
	}
	return serving, wire.MarkRecognisesRepeats(ctx)
}

func (m *fakeManager) RollbackService(ctx context.Context, _ *pb.ObjectRef) (*pb.Service, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ids = append(m.ids, wire.RequestID(ctx))
	if m.crashes {
		m.crash()
	}
	return &pb.Service{}, nil
}

func (m *fakeManager) received() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ids
}

func (m *fakeManager) start(t *testing.T, opts ...grpc.DialOption) (*grpc.Server, *grpc.ClientConn) {
	l, server := bufconn.Listen(1<<16), grpc.NewServer()
	pb.RegisterControlServer(server, m)
	healthpb.RegisterHealthServer(server, m)
	go server.Serve(l) //nolint:errcheck // it ends with the test
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:manager", append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return server, conn
}

// Managers of release 4dc74a2e would roll back twice.
func TestWriteIsRepeatedUnlessItCouldApplyTwice(t *testing.T) {
	for name, tc := range map[string]struct{ firstIsOld, secondIsOld, arrives, isRepeated bool }{
		"between new managers":    {arrives: true, isRepeated: true},
		"from an old manager":     {firstIsOld: true, arrives: true},
		"to an old manager":       {secondIsOld: true, arrives: true},
		"if it has never arrived": {firstIsOld: true, secondIsOld: true, isRepeated: true},
	} {
		t.Run(name, func(t *testing.T) {
			first := &fakeManager{isOld: tc.firstIsOld, isHealthy: make(chan struct{})}
			second := &fakeManager{isOld: tc.secondIsOld, isHealthy: make(chan struct{})}
			close(first.isHealthy)
			server, firstConn := first.start(t)
			_, secondConn := second.start(t)
			managers := New([]*grpc.ClientConn{firstConn, secondConn}, func(string) bool { return false })
			_, front := new(fakeManager).start(t, managers.Options()...)

			// The first manager stays the choice until a call fails.
			managers.search(canWrite)
			managers.results[canWrite] = result{until: time.Now().Add(time.Hour), serving: true}
			first.crashes = tc.arrives
			first.crash = func() {
				server.Stop()
				close(second.isHealthy)
			}
			if !tc.arrives {
				first.crash()
				firstConn.WaitForStateChange(t.Context(), connectivity.Ready)
			}

			_, err := pb.NewControlClient(front).RollbackService(t.Context(), &pb.ObjectRef{})
			repeats := second.received()
			if (err == nil) != tc.isRepeated || (len(repeats) == 1) != tc.isRepeated {
				t.Fatalf("%d repeats, %v", len(repeats), err)
			}
			hasSameID := slices.Equal(first.received(), repeats) && !slices.Contains(repeats, "")
			if tc.arrives && tc.isRepeated && !hasSameID {
				t.Errorf("request ids %q and %q", first.received(), repeats)
			}
		})
	}
}

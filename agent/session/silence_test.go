package session

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// inMemory returns the configuration for the managers m1 and m2, which are one server. Connections to dead hang.
func inMemory(t *testing.T, register func(*grpc.Server), dead string) Config {
	listener, server := bufconn.Listen(1<<16), grpc.NewServer()
	register(server)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		if addr == dead {
			<-ctx.Done()
		}
		return listener.DialContext(ctx)
	}
	return Config{
		Node: "n1", Managers: []string{"m1", "m2"}, Logger: slog.New(slog.DiscardHandler),
		Describe: func() model.NodeDescription { return model.NodeDescription{} },
		Dial: func(_ context.Context, addr string) (*grpc.ClientConn, error) {
			return grpc.NewClient("passthrough:///"+addr, grpc.WithContextDialer(dial),
				grpc.WithTransportCredentials(insecure.NewCredentials()))
		},
	}
}

func TestAnAgentLeavesOnlyAManagerThatBreaksItsPromiseOfHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &manager{streams: make(chan *talk)}
		s := New(inMemory(t, func(s *grpc.Server) { pb.RegisterDispatcherServer(s, m) }, ""))
		go s.Run(t.Context())
		hangs, second := <-m.streams, durationpb.New(time.Second)
		welcome := &pb.Welcome{Epoch: 1, HeartbeatPeriod: second, ManagerHeartbeatPeriod: second}
		hangs.say(t, &pb.ManagerMessage{Message: &pb.ManagerMessage_Welcome{Welcome: welcome}})
		for range 10 {
			time.Sleep(2 * time.Second)
			hangs.say(t, &pb.ManagerMessage{})
		}
		began := time.Now()
		older := within(t, "another session", m.streams)
		if took := time.Since(began); took != missedHeartbeats*time.Second {
			t.Errorf("the agent has left after %v", took)
		}
		older.welcome(t, 1)
		time.Sleep(time.Hour)
		if older.out.Context().Err() != nil {
			t.Error("the agent has left a manager that sends no heartbeats")
		}
	})
}

type leaseServer struct{ pb.UnimplementedPresenceServer }

func (leaseServer) RenewLeases(context.Context, *pb.RenewLeasesRequest) (*pb.RenewLeasesResponse, error) {
	return &pb.RenewLeasesResponse{Tasks: []string{"db"}}, nil
}

func TestADeadManagerDoesNotUseUpTheLeaseOfAHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := inMemory(t, func(s *grpc.Server) { pb.RegisterPresenceServer(s, leaseServer{}) }, "m1")
		cfg.RoundTrip = model.NodeDescription{OutboundOnly: true}.ExpectedRoundTrip
		began := time.Now()
		tasks, _, err := New(cfg).RenewLeases(t.Context(), time.Second)
		if took := time.Since(began); len(tasks) != 1 || took != time.Second {
			t.Errorf("after %v, the leases are %v: %v", took, tasks, err)
		}
	})
}

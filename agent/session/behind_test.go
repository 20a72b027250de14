package session

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// quorumServer plays several managers. Only one of them confirms a quorum, and calls to the others hang.
type quorumServer struct {
	pb.UnimplementedPresenceServer
	hasQuorum atomic.Value // the address of that manager
	calls     atomic.Int64
}

func (q *quorumServer) RenewLeases(ctx context.Context, _ *pb.RenewLeasesRequest) (*pb.RenewLeasesResponse, error) {
	q.calls.Add(1)
	if metadata.ValueFromIncomingContext(ctx, ":authority")[0] != q.hasQuorum.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &pb.RenewLeasesResponse{}, nil
}

func TestLaggingSessionMovesOnlyToAManagerWithAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, quorum := &manager{streams: make(chan *talk)}, &quorumServer{}
		cfg := inMemory(t, func(s *grpc.Server) {
			pb.RegisterDispatcherServer(s, m)
			pb.RegisterPresenceServer(s, quorum)
		}, "")
		cfg.Managers = []string{"m1", "m2", "m3"}
		s := New(cfg)
		go s.Run(t.Context())
		first := <-m.streams
		first.welcome(t, 1)
		first.say(t, completeSet(5)())
		first.say(t, heartbeat(5)())
		synctest.Wait()
		own := s.Read().Manager
		stays := func(when string) {
			t.Helper()
			time.Sleep(time.Minute)
			if first.out.Context().Err() != nil {
				t.Fatalf("the node has left its manager %s", when)
			}
		}

		s.LagsBehind(9)
		stays("although no other has a quorum")
		quorum.hasQuorum.Store(own)
		stays("that is only slow")

		first.say(t, heartbeat(9)())
		stays("that has caught up")
		calls := quorum.calls.Load()
		witness := map[string]string{"m1": "m3", "m2": "m1", "m3": "m2"}[own] // not the next in turn
		quorum.hasQuorum.Store(witness)
		stays("that has caught up")
		if quorum.calls.Load() != calls {
			t.Error("the node still asks the managers")
		}

		s.LagsBehind(10)
		within(t, "another session", m.streams).welcome(t, 1)
		synctest.Wait()
		if now := s.Read().Manager; now != witness {
			t.Errorf("the node has moved from %s to %s, want %s", own, now, witness)
		}
	})
}

package session

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Each manager gets the short timeout first, so that a node leaves a single slow one as fast as ever.
func TestSlowManagersGetMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, listener, server := &manager{streams: make(chan *talk)}, bufconn.Listen(1<<16), grpc.NewServer()
		pb.RegisterDispatcherServer(server, m)
		go server.Serve(listener)
		defer server.Stop()
		dial := func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
		s := New(Config{
			Node: "n1", Managers: []string{"m1", "m2"}, Logger: slog.New(slog.DiscardHandler),
			Describe: func() swarmnet.NodeDescription { return swarmnet.NodeDescription{} },
			Dial: func(_ context.Context, addr string) (*grpc.ClientConn, error) {
				return grpc.NewClient("passthrough:///"+addr, grpc.WithContextDialer(dial),
					grpc.WithTransportCredentials(insecure.NewCredentials()))
			},
		})
		go s.Run(t.Context())
		var waited []int // seconds
		for range 5 {
			unanswered := <-m.streams
			began := time.Now()
			<-unanswered.out.Context().Done()
			waited = append(waited, int(time.Since(began).Seconds()))
		}
		if want := []int{3, 3, 6, 12, 12}; !slices.Equal(waited, want) {
			t.Errorf("the node has waited %v s, want %v", waited, want)
		}
	})
}

package manager

import (
	"context"
	"errors"
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestDetoursLeadOnlyToManagers(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	worker := m1.enrol(t, model.RoleWorker, "w1")
	broken := errors.New("the link is broken")
	dialer := relay.Dialer{
		Direct:  func(context.Context, string) (net.Conn, error) { return nil, broken },
		Via:     []string{m1.Addr().String()},
		Connect: func(string) (*grpc.ClientConn, error) { return m1.connect(t, worker), nil },
	}
	conn := m2.connectWith(t, append(worker.DialOptions(), grpc.WithContextDialer(dialer.Dial)))
	testwait.NoError(t, "a call through m1", func() error {
		_, err := pb.NewPresenceClient(conn).RenewLeases(t.Context(), &pb.RenewLeasesRequest{})
		return err
	})

	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if _, err := dialer.Dial(t.Context(), other.Addr().String()); !errors.Is(err, broken) {
		t.Errorf("a detour to another server gives %v", err)
	}
}

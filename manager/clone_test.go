package manager

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// openAt opens a session from a machine with the given address.
func openAt(t *testing.T, m *running, id *ca.Identity, addr string) (pb.Dispatcher_SessionClient, error) {
	t.Helper()
	stream, err := pb.NewDispatcherClient(m.connect(t, id)).Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ip := netip.MustParseAddr(addr)
	hello := &pb.Hello{Description: wire.NodeDescriptionToProto(model.NodeDescription{
		VTEP: ip, GossipAddr: netip.AddrPortFrom(ip, 7946), FeatureLevel: version.FeatureLevel,
	})}
	if err := stream.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Hello{Hello: hello}}); refused(err) {
		t.Fatal(err)
	}
	_, err = stream.Recv()
	return stream, err
}

// TestCloneIsTold has two machines with the same identity. The one with the node's session keeps it as long as it sends
// messages, and the other is told to give up. After the session has ended, a machine with another address can open one.
func TestCloneIsTold(t *testing.T) {
	t.Parallel()
	m := initClusterWith(t, time.Second, time.Minute)
	id := m.enrol(t, model.RoleWorker, "w1")
	first, err := openAt(t, m, id, "192.0.2.7")
	if err != nil {
		t.Fatal(err)
	}
	told, ended := make(chan struct{}), make(chan error, 1)
	go func() { // the only sender on the stream
		beat := time.NewTicker(50 * time.Millisecond)
		defer beat.Stop()
		for {
			select {
			case <-told:
				ended <- first.CloseSend()
				return
			case <-beat.C:
			}
			// An error means that the session has ended: the clone then gets one, and the test fails.
			_ = first.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Heartbeat{Heartbeat: &pb.Heartbeat{}}})
		}
	}()
	if _, err := openAt(t, m, id, "192.0.2.8"); status.Code(err) != codes.Unavailable {
		t.Fatalf("a clone's first attempt is answered with %v", err)
	}
	testwait.NoError(t, "the clone is told", func() error {
		_, err := openAt(t, m, id, "192.0.2.8")
		if err == nil {
			t.Fatal("the clone has taken over the session")
		}
		if by, ok := wire.IsRemoved(err, id.NodeID()); !ok || by != "192.0.2.7" {
			return fmt.Errorf("it is answered with %w", err)
		}
		return nil
	})
	close(told)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	testwait.NoError(t, "the session ends", func() error {
		if n, _ := m.View().Node(id.NodeID()); n.Status.State == model.NodeReady {
			return errors.New("it goes on")
		}
		return nil
	})
	if _, err := openAt(t, m, id, "192.0.2.8"); err != nil {
		t.Fatalf("a machine with a new address is answered with %v", err)
	}
}

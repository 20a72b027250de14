package manager

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestAttachOnAWorker attaches a sandbox on a worker. Its assignments must contain the endpoint and a task without a
// service. Another node on the network must see a peer with the sandbox's name and aliases. Errors must reach the
// caller.
func TestAttachOnAWorker(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	one, two := m.enrol(t, model.RoleWorker, "w1"), m.enrol(t, model.RoleWorker, "w2")
	here, there := startAgent(t, one, m), startAgent(t, two, m)
	first, second := pb.NewDispatcherClient(m.connect(t, one)), pb.NewDispatcherClient(m.connect(t, two))
	control := m.admin(t)
	for _, spec := range []*pb.NetworkSpec{{Name: "app", Attachable: true}, {Name: "closed"}} {
		if _, err := control.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: spec}); err != nil {
			t.Fatal(err)
		}
	}
	box, other := model.NewID(), model.NewID()
	attach := func(c pb.DispatcherClient, id, name, network string, addr ...byte) (*pb.AttachResponse, error) {
		a := &pb.NetworkAttachment{Network: network, Aliases: []string{"db-" + name}}
		if addr != nil {
			a.Addrs = [][]byte{addr}
		}
		return c.Attach(t.Context(), &pb.AttachRequest{Sandbox: id, Name: name, Attachment: a})
	}
	// The network was created just before, so the call must wait until it has a subnet.
	got, err := attach(first, box, "box", "app")
	if err != nil || len(got.GetEndpoint().GetAddrs()) != 1 || got.GetNetwork().GetSpec().GetName() != "app" {
		t.Fatalf("got %v, %v", got, err)
	}
	if again, err := attach(first, box, "box", "app"); err != nil || again.GetEndpoint().GetId() != got.GetEndpoint().GetId() {
		t.Fatalf("again: %v, %v", again, err)
	}
	if _, err := attach(second, other, "other", "app"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		id, network string
		addr        []byte
		code        codes.Code
		want        string
	}{
		{model.NewID(), "closed", nil, codes.FailedPrecondition, "not attachable"},
		{model.NewID(), "ingress", nil, codes.FailedPrecondition, "routing mesh"},
		{model.NewID(), "nothing", nil, codes.NotFound, "network nothing does not exist"},
		{model.NewID(), "app", got.GetEndpoint().GetAddrs()[0].GetAddr(), codes.FailedPrecondition, "held by container box on node"},
		{box, "app", nil, codes.AlreadyExists, "another node"},
		{"short", "app", nil, codes.InvalidArgument, "not the id"},
	} {
		_, err := attach(second, c.id, "box2", c.network, c.addr...)
		if status.Code(err) != c.code || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s on %s: %v, want %s: %s", c.id, c.network, err, c.code, c.want)
		}
	}
	endpoint := model.EndpointID(got.GetEndpoint().GetId())
	testwait.NoError(t, "both nodes know", func() error {
		mine, err := here.state()
		if err != nil {
			return err
		}
		theirs, err := there.state()
		if err != nil {
			return err
		}
		task, peer := mine.Tasks[model.TaskID(box)], theirs.Endpoints[endpoint]
		if !task.Standalone() || task.Name() != "box" || len(task.Networks) != 1 || mine.Endpoints[endpoint].Node != mine.Self {
			return fmt.Errorf("its own node has %v, %v", task, mine.Endpoints[endpoint])
		}
		if peer.TaskName != "box" || len(peer.Aliases) != 1 || peer.Aliases[0] != "db-box" || peer.Node != mine.Self {
			return fmt.Errorf("the other node has %v", peer)
		}
		if _, ok := theirs.Tasks[model.TaskID(box)]; ok {
			return fmt.Errorf("the other node is to run it, too")
		}
		if _, ok := theirs.Nodes[mine.Self]; !ok {
			return fmt.Errorf("the other node does not know its node")
		}
		return nil
	})
	// Another node cannot detach the sandbox. Its own node can, even twice.
	if _, err := second.Detach(t.Context(), &pb.DetachRequest{Sandbox: box}); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("another node detaches: %v", err)
	}
	for range 2 {
		if _, err := first.Detach(t.Context(), &pb.DetachRequest{Sandbox: box, Network: got.GetNetwork().GetId()}); err != nil {
			t.Fatal(err)
		}
	}
	testwait.NoError(t, "both nodes forget", func() error {
		mine, err := here.state()
		if err != nil {
			return err
		}
		theirs, err := there.state()
		if err != nil {
			return err
		}
		if _, ok := mine.Tasks[model.TaskID(box)]; ok {
			return fmt.Errorf("its node still has it")
		}
		if _, ok := theirs.Endpoints[endpoint]; ok {
			return fmt.Errorf("the other node still has it")
		}
		return nil
	})
}

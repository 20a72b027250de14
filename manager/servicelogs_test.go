package manager

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestServiceLogs reads the output of a service whose nodes have sessions with two managers. One node has an older
// version, which does not know the question.
func TestServiceLogs(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	near := startAgent(t, m1.enrol(t, model.RoleWorker, "near"), m1)
	far := startAgent(t, m1.enrol(t, model.RoleWorker, "far"), m2)
	old := startAgent(t, m1.enrol(t, model.RoleWorker, "old"), m2)
	near.prints("one\n", "two\n")
	far.prints("three\n", "four\n")
	testwait.NoError(t, "the nodes to be up, so that each has a task", func() error {
		for _, a := range []*fakeAgent{near, far, old} {
			if n, _ := m1.View().Node(a.id.NodeID()); n.Status.State != model.NodeReady {
				return fmt.Errorf("%s", n)
			}
		}
		return nil
	})
	c := &client.Client{ControlClient: m1.admin(t)}
	network, err := c.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "app"}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.CreateService(t.Context(), web(network)); err != nil {
		t.Fatal(err)
	}
	tasksRunning(t, c, 3)

	got := map[string][]string{}
	add := func(l *pb.ServiceLogLine) error {
		line := string(l.GetData())
		if l.GetError() != "" {
			line = "missing"
		}
		got[l.GetNode()] = append(got[l.GetNode()], line)
		return nil
	}
	if err := c.Logs(t.Context(), &pb.ServiceLogsRequest{Service: "web"}, add); err != nil {
		t.Fatal(err)
	}
	for a, want := range map[*fakeAgent][]string{near: {"one\n", "two\n"}, far: {"three\n", "four\n"}, old: {"missing"}} {
		if lines := got[string(a.id.NodeID())]; !slices.Equal(lines, want) {
			t.Errorf("got %q, want %q", lines, want)
		}
	}
	// These nodes ignore until, and all their lines are of the year 1970.
	stream, err := c.ServiceLogs(t.Context(),
		&pb.ServiceLogsRequest{Service: "web", Follow: true, Until: &timestamppb.Timestamp{}})
	for err == nil {
		var l *pb.ServiceLogLine
		l, err = stream.Recv()
		if len(l.GetData()) > 0 {
			t.Fatalf("a line after until: %v", l)
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Error(err)
	}
	// A followed service continues after its last line.
	enough := status.Error(codes.Aborted, "enough")
	err = c.Logs(t.Context(), &pb.ServiceLogsRequest{Service: "web", Follow: true}, func(l *pb.ServiceLogLine) error {
		switch string(l.GetData()) {
		case "four\n":
			far.prints("five\n")
		case "five\n":
			return enough
		}
		return nil
	})
	if err != enough {
		t.Error(err)
	}
	if err := c.Logs(t.Context(), &pb.ServiceLogsRequest{Service: "none"}, add); status.Code(err) != codes.NotFound {
		t.Errorf("a missing service: %v", err)
	}
}

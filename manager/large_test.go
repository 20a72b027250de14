package manager

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// TestLargeServiceIsPlanned creates a service whose tasks together are too large for one log entry. They must be
// planned, and the service after them too. A node that runs all of them must be able to begin a new session.
func TestLargeServiceIsPlanned(t *testing.T) {
	m := initCluster(t)
	worker := m.enrol(t, model.RoleWorker, "w1")
	agent := startAgent(t, worker, m)
	control := m.admin(t)
	create := func(name string, replicas uint32, env string) {
		_, err := control.CreateService(t.Context(), &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(model.ServiceSpec{
			Name: name, Replicas: replicas, Task: model.TaskSpec{Command: []string{"sleep", "1000"}, Env: []string{env}},
		})})
		if err != nil {
			t.Fatal(err)
		}
	}
	large := 580 // 70 MB in total
	if testenv.Quick() {
		large = 30
	}
	create("many", uint32(large), "K="+strings.Repeat("x", 120_000))
	create("small", 1, "K=x")
	has := func(a *fakeAgent) func() error {
		return func() error {
			set, err := a.state()
			if err == nil && len(set.Tasks) != large+1 {
				err = fmt.Errorf("it has %d of %d", len(set.Tasks), large+1)
			}
			return err
		}
	}
	for some := 50; some < large; some += 50 { // with the race detector, a busy machine needs minutes for all
		testwait.Until(t, fmt.Sprint("the node has ", some, " tasks"), func() bool {
			set, err := agent.state()
			return err != nil || len(set.Tasks) >= some
		})
	}
	testwait.NoError(t, "the node has the tasks", has(agent))
	testwait.NoError(t, "a new session has them", has(startAgent(t, worker, m)))
}

// TestTooLargeChangeIsRefused shows that a change that is too large for a log entry is refused with a clear message
// before anything is stored.
func TestTooLargeChangeIsRefused(t *testing.T) {
	m := initCluster(t)
	control := m.admin(t)
	spec := &pb.NetworkSpec{Name: "big", Driver: strings.Repeat("x", maxChange)} // this field has no limit of its own
	_, err := control.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: spec})
	want := fmt.Sprintf("may have %d", maxChange)
	if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
		t.Fatalf("got %v, want one line with %q", err, want)
	}
	for n := range m.View().Networks() {
		if n.Spec.Name == "big" {
			t.Fatal("the network was stored")
		}
	}
}

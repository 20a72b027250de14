package manager

import (
	"fmt"
	"slices"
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

// open opens a session and returns its stream and the manager's answer to Hello.
func open(t *testing.T, m *running, id *ca.Identity, epoch uint64) (pb.Dispatcher_SessionClient, *pb.ManagerMessage, error) {
	t.Helper()
	stream, err := pb.NewDispatcherClient(m.connect(t, id)).Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	hello := &pb.Hello{Epoch: epoch, Description: &pb.NodeDescription{FeatureLevel: version.FeatureLevel}}
	if err := stream.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Hello{Hello: hello}}); refused(err) {
		t.Fatal(err)
	}
	answer, err := stream.Recv()
	return stream, answer, err
}

func TestSessionEpochs(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	id := m.enrol(t, model.RoleWorker, "w1")
	first, w, err := open(t, m, id, 0)
	if err != nil || w.GetWelcome().GetEpoch() != 1 || w.GetWelcome().GetHeartbeatPeriod().AsDuration() != time.Minute {
		t.Fatalf("got %v, %v", w, err)
	}
	// A new stream from the same start of the agent keeps the epoch and ends the old stream.
	second, w, err := open(t, m, id, 1)
	if err != nil || w.GetWelcome().GetEpoch() != 1 {
		t.Fatalf("got %v, %v", w, err)
	}
	for err == nil {
		_, err = first.Recv()
	}
	if status.Code(err) != codes.Aborted {
		t.Fatalf("the superseded stream ended with %v", err)
	}
	// A new start of the agent gets a new epoch, and so does an agent that claims a wrong one.
	_, w, err = open(t, m, id, 0)
	if err != nil || w.GetWelcome().GetEpoch() != 2 {
		t.Fatalf("got %v, %v", w, err)
	}
	for err == nil {
		_, err = second.Recv()
	}
	for _, epoch := range []uint64{1, 3} {
		if _, w, err = open(t, m, id, epoch); err != nil || w.GetWelcome().GetEpoch() <= 2 {
			t.Fatalf("epoch %d: %v, %v", epoch, w, err)
		}
	}
}

func TestSessionBeginsWithHello(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	stream, err := pb.NewDispatcherClient(m.connect(t, m.enrol(t, model.RoleWorker, "w1"))).Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Heartbeat{}}); refused(err) {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); status.Code(err) != codes.InvalidArgument {
		t.Fatalf("got %v", err)
	}
}

// TestReports shows that a node can only report on its own tasks. Reports about others are acknowledged but have no
// effect.
func TestReports(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	agent := startAgent(t, m.enrol(t, model.RoleWorker, "w1"), m)
	control := m.admin(t)
	network, err := control.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "app"}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := control.CreateService(t.Context(), web(network)); err != nil {
		t.Fatal(err)
	}
	tasksRunning(t, control, 3)
	set, err := agent.state()
	if err != nil {
		t.Fatal(err)
	}
	other, _, err := open(t, m, m.enrol(t, model.RoleWorker, "w2"), 0)
	if err != nil {
		t.Fatal(err)
	}
	failed := wire.TaskStatusToProto(model.TaskStatus{State: model.TaskFailed, At: time.Now()})
	var lies []*pb.TaskStatusUpdate
	for task := range set.Tasks {
		lies = append(lies, &pb.TaskStatusUpdate{Task: string(task), Status: failed})
	}
	lies = append(lies, &pb.TaskStatusUpdate{Task: "nothing", Status: failed})
	for range 3 {
		if err := other.Send(&pb.AgentMessage{Message: &pb.AgentMessage_TaskStatuses{TaskStatuses: &pb.TaskStatuses{Updates: lies}}}); err != nil {
			t.Fatal(err)
		}
	}
	for acked := uint64(0); acked < 3; {
		answer, err := other.Recv()
		if err != nil {
			t.Fatal(err)
		}
		acked = max(acked, answer.GetStatusesCommitted().GetCount())
	}
	for task := range set.Tasks {
		if now, ok := m.View().Task(task); !ok || now.Status.State != model.TaskRunning {
			t.Errorf("task %s is %s by another node's word", task, now.Status.State)
		}
	}
	testwait.NoError(t, "the agent's reports are acknowledged", func() error {
		agent.mu.Lock()
		defer agent.mu.Unlock()
		if agent.acks == 0 {
			return fmt.Errorf("none is")
		}
		return nil
	})
}

// TestDeadManagersSessions shows that the sessions of a manager end when it fails. Its nodes go down unless they
// connect to another manager, and their tasks move to other nodes.
func TestDeadManagersSessions(t *testing.T) {
	t.Parallel()
	m1 := initClusterWith(t, time.Minute, time.Second)
	m2, m3 := m1.addManager(t, "m2"), m1.addManager(t, "m3")
	leader, others := leaderOf(t, []*running{m1, m2, m3})
	victim, left := others[0], []*running{leader, others[1]}
	startAgent(t, m1.enrol(t, model.RoleWorker, "w1"), victim)
	control := leader.admin(t)
	network, err := control.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "app"}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := control.CreateService(t.Context(), web(network)); err != nil {
		t.Fatal(err)
	}
	tasksRunning(t, control, 3)
	spare := startAgent(t, m1.enrol(t, model.RoleWorker, "w2"), left[1])
	if err := victim.stop(); err != nil {
		t.Fatal(err)
	}
	testwait.NoError(t, "the tasks run on the other node", func() error {
		set, err := spare.state()
		if err != nil {
			return err
		}
		n := 0
		for _, task := range set.Tasks {
			if task.Status.State == model.TaskRunning {
				n++
			}
		}
		if n != 3 {
			return fmt.Errorf("%d of 3 do", n)
		}
		return nil
	})
}

// TestScale runs a hundred tasks on three nodes. Every change must reach every agent in contiguous deltas, and all
// tasks must run soon.
func TestScale(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	var agents []*fakeAgent
	for i := range 3 {
		agents = append(agents, startAgent(t, m.enrol(t, model.RoleWorker, fmt.Sprintf("w%d", i)), m))
	}
	testwait.Until(t, "all nodes are up, so that each gets tasks", func() bool {
		down := func(a *fakeAgent) bool { return nodeOf(m, a.id).Status.State != model.NodeReady }
		return !slices.ContainsFunc(agents, down)
	})
	control := m.admin(t)
	network, err := control.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "app"}})
	if err != nil {
		t.Fatal(err)
	}
	req := web(network)
	svc, err := control.CreateService(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	tasksRunning(t, control, 3)
	svc.Spec.Replicas = 100
	begin := time.Now()
	if _, err := control.UpdateService(t.Context(), &pb.UpdateServiceRequest{Ref: "web", Spec: svc.GetSpec()}); err != nil {
		t.Fatal(err)
	}
	tasksRunning(t, control, 100)
	t.Logf("97 more tasks ran after %s", time.Since(begin))
	want := m.View().Revision()
	for _, a := range agents {
		testwait.NoError(t, "every agent knows of all endpoints", func() error {
			set, err := a.state()
			if err != nil {
				return err
			}
			running := 0
			for _, e := range set.Endpoints {
				if e.State == model.TaskRunning {
					running++
				}
			}
			if running != 100 {
				return fmt.Errorf("%d of 100 at revision %d of %d", running, set.Revision, want)
			}
			return nil
		})
	}
}

// TestPromotion shows that a promoted worker gets a manager's certificate and joins the group.
func TestPromotion(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	id := m1.enrol(t, model.RoleWorker, "w1")
	conn := m1.connect(t, id)
	join := &pb.JoinGroupRequest{NodeId: string(id.NodeID()), Addr: "127.0.0.1:1"}
	if _, err := pb.NewRaftMembershipClient(conn).Join(t.Context(), join); status.Code(err) != codes.PermissionDenied {
		t.Fatalf("a worker may join the group: %v", err)
	}
	spec := &pb.NodeSpec{Role: pb.Role_ROLE_MANAGER}
	if _, err := m1.admin(t).UpdateNode(t.Context(), &pb.UpdateNodeRequest{Ref: "w1", Spec: spec}); err != nil {
		t.Fatal(err)
	}
	if err := ca.Renew(t.Context(), conn, id); err != nil {
		t.Fatal(err)
	}
	if id.Role() != model.RoleManager {
		t.Fatalf("its new certificate says %s", id.Role())
	}
	m2 := start(t, Config{Identity: id, JoinVia: via(m1.Addr().String())})
	m2.waitReady(t)
	if n := nodeOf(m2, id); n.Role != model.RoleManager || n.RaftID == 0 {
		t.Fatalf("the node is %s, member %d", n.Role, n.RaftID)
	}
}

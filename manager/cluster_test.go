package manager

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// adminIdentity gets an admin certificate in the same way as through the daemon's socket, where each caller is a local
// admin.
func adminIdentity(t *testing.T, r *running) *ca.Identity {
	t.Helper()
	conn := localConn{r}
	cert, key, root, err := ca.AdminCert(t.Context(), conn)
	if err != nil {
		t.Fatal(err)
	}
	id, err := ca.ParseIdentity(cert, key, root)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func leaderOf(t *testing.T, ms []*running) (leader *running, others []*running) {
	t.Helper()
	testwait.NoError(t, "a leader", func() error {
		leader, others = nil, nil
		for _, m := range ms {
			if m.Raft().IsLeader {
				leader = m
			} else {
				others = append(others, m)
			}
		}
		if leader == nil {
			return errors.New("none leads")
		}
		return nil
	})
	return leader, others
}

func web(network *pb.Network) *pb.CreateServiceRequest {
	return &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(model.ServiceSpec{
		Name: "web", Mode: model.Replicated, Replicas: 3, Task: model.TaskSpec{Command: []string{"sleep", "1000"}},
		Networks: []model.NetworkAttachment{{Network: model.NetworkID(network.GetSpec().GetName())}},
	})}
}

// TestCluster tests a cluster of three managers and a worker. It creates a network and a service through a follower,
// and the worker runs the tasks. Then the leader fails and another one takes over. No acknowledged change may be lost.
func TestCluster(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2, m3 := m1.addManager(t, "m2"), m1.addManager(t, "m3")
	all := []*running{m1, m2, m3}
	leader, followers := leaderOf(t, all)

	worker := startAgent(t, m1.enrol(t, model.RoleWorker, "w1"), followers[0])
	control := followers[0].admin(t)
	network, err := control.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "app"}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := control.CreateService(t.Context(), web(network)); err != nil {
		t.Fatal(err)
	}
	tasksRunning(t, control, 3)
	set, err := worker.state()
	if err != nil {
		t.Fatal(err)
	}
	if len(set.Tasks) != 3 || len(set.Networks) == 0 || len(set.Services) != 1 || set.Self != worker.id.NodeID() {
		t.Fatalf("the worker holds %d tasks, %d networks, %d services", len(set.Tasks), len(set.Networks), len(set.Services))
	}

	// The leader fails during writes.
	acked := make(chan string, 1000)
	writes, stopWrites := context.WithCancel(t.Context())
	written := make(chan struct{})
	go func() {
		defer close(written)
		for i := 0; writes.Err() == nil; i++ {
			name := fmt.Sprintf("n%d", i)
			spec := &pb.NetworkSpec{Name: name, Driver: model.DriverOverlay}
			if _, err := control.CreateNetwork(writes, &pb.CreateNetworkRequest{Spec: spec}); err == nil {
				acked <- name
			}
		}
	}()
	waitAcks(t, acked, 10)
	if err := leader.stop(); err != nil {
		t.Fatal(err)
	}
	leaderOf(t, followers)
	waitAcks(t, acked, len(acked)+10)
	stopWrites()
	<-written
	close(acked)
	var names []string
	for name := range acked {
		names = append(names, name)
	}
	for _, m := range followers {
		list, err := m.admin(t).ListNetworks(t.Context(), &pb.ListNetworksRequest{})
		if err != nil {
			t.Fatal(err)
		}
		have := map[string]bool{}
		for _, n := range list.GetNetworks() {
			have[n.GetSpec().GetName()] = true
		}
		for _, name := range names {
			if !have[name] {
				t.Errorf("manager %s has lost the acknowledged network %s", m.Addr(), name)
			}
		}
	}
	// The failed manager returns and has all changes.
	back := leader.restart(t)
	testwait.NoError(t, "the old leader catches up", func() error {
		if err := back.Linearize(t.Context()); err != nil {
			return err
		}
		if a, b := back.View().Hash(), followers[0].View().Hash(); a != b {
			return fmt.Errorf("hash %x, not %x", a, b)
		}
		return nil
	})
}

// waitAcks waits until the channel holds n names.
func waitAcks(t *testing.T, acked chan string, n int) {
	t.Helper()
	testwait.NoError(t, "writes are acknowledged", func() error {
		if len(acked) < n {
			return fmt.Errorf("%d of %d", len(acked), n)
		}
		return nil
	})
}

func tasksRunning(t *testing.T, control pb.ControlClient, want int) {
	t.Helper()
	testwait.NoError(t, "the tasks run", func() error {
		list, err := control.ListTasks(t.Context(), &pb.ListTasksRequest{Service: "web"})
		if err != nil {
			return err
		}
		n := 0
		for _, task := range list.GetTasks() {
			if task.GetStatus().GetState() == pb.TaskState_TASK_STATE_RUNNING {
				n++
			}
		}
		if n != want {
			return fmt.Errorf("%d of %d run: %v", n, want, list.GetTasks())
		}
		return nil
	})
}

func TestTokens(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	control := m.admin(t)
	old, err := control.GetJoinToken(t.Context(), &pb.GetJoinTokenRequest{Role: pb.Role_ROLE_WORKER})
	if err != nil {
		t.Fatal(err)
	}
	fresh, err := control.GetJoinToken(t.Context(), &pb.GetJoinTokenRequest{Role: pb.Role_ROLE_WORKER, Rotate: true})
	if err != nil {
		t.Fatal(err)
	}
	join := func(token string) error {
		_, err := ca.Join(t.Context(), []string{m.Addr().String()}, token, "w", model.AvailabilityActive)
		return err
	}
	if err := join(fresh.GetToken()); err != nil {
		t.Fatal(err)
	}
	if err := join(old.GetToken()); err == nil || !strings.Contains(err.Error(), "the join token is not valid") {
		t.Fatalf("a rotated token: %v", err)
	}
	other := initCluster(t)
	if err := join(other.token(t, model.RoleWorker)); err == nil || !strings.Contains(err.Error(), "not the one that the join token names") {
		t.Fatalf("another cluster's token: %v", err)
	}
}

func isRemoved(err error, id *ca.Identity) bool {
	by, ok := wire.IsRemoved(err, id.NodeID())
	return ok && by == ""
}

// TestRemovedNodeIsRefused shows that a removed node is refused at once, although its certificate is still valid.
func TestRemovedNodeIsRefused(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	id := m.enrol(t, model.RoleWorker, "w1")
	agent := startAgent(t, id, m)
	testwait.NoError(t, "the session", func() error {
		if set, err := agent.state(); err != nil || set.Self == "" {
			return fmt.Errorf("no set: %v", err)
		}
		return nil
	})
	control := m.admin(t)
	if _, err := control.RemoveNode(t.Context(), &pb.RemoveNodeRequest{Ref: string(id.NodeID())}); status.Code(err) != codes.FailedPrecondition {
		t.Fatalf("a node that is up was removed without force: %v", err)
	}
	if _, err := control.RemoveNode(t.Context(), &pb.RemoveNodeRequest{Ref: string(id.NodeID()), Force: true}); err != nil {
		t.Fatal(err)
	}
	select {
	case <-agent.done:
	case <-time.After(testwait.Limit):
		t.Fatal("the removed node's session goes on")
	}
	if _, err := agent.state(); !isRemoved(err, id) {
		t.Fatalf("its session ended with %v", err)
	}
	if _, _, err := open(t, m, id, 0); !isRemoved(err, id) {
		t.Fatalf("a new session is answered with %v", err)
	}
	if err := ca.Renew(t.Context(), m.connect(t, id), id); !isRemoved(err, id) {
		t.Fatalf("its renewal is answered with %v", err)
	}
}

// TestSilentNodeGoesDown shows that a node without heartbeats becomes disconnected, and later down.
func TestSilentNodeGoesDown(t *testing.T) {
	t.Parallel()
	m := initClusterWith(t, time.Second, time.Second)
	id := m.enrol(t, model.RoleWorker, "w1")
	stream, err := pb.NewDispatcherClient(m.connect(t, id)).Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	hello := &pb.Hello{Description: &pb.NodeDescription{FeatureLevel: version.FeatureLevel}}
	if err := stream.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Hello{Hello: hello}}); err != nil {
		t.Fatal(err)
	}
	if w, err := stream.Recv(); err != nil || w.GetWelcome().GetEpoch() != 1 {
		t.Fatalf("got %v, %v", w, err)
	}
	state := func(want model.NodeState) func() error {
		return func() error {
			if n, _ := m.View().Node(id.NodeID()); n.Status.State != want {
				return fmt.Errorf("the node is %s", n.Status.State)
			}
			return nil
		}
	}
	testwait.NoError(t, "ready", func() error {
		beat := &pb.AgentMessage{Message: &pb.AgentMessage_Heartbeat{Heartbeat: &pb.Heartbeat{}}}
		return errors.Join(stream.Send(beat), state(model.NodeReady)())
	})
	testwait.NoError(t, "down", state(model.NodeDown))
}

// TestNoQuorum shows that writes fail without a majority, and that the error contains the number of missing managers.
func TestNoQuorum(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2, m3 := m1.addManager(t, "m2"), m1.addManager(t, "m3")
	control := m1.admin(t)
	m2.stop()
	m3.stop()
	_, err := control.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "app"}})
	if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "2 of 3 managers are missing") {
		t.Fatalf("got %v", err)
	}
}

// TestDemotionThatWasCutShort removes a demoted manager from the group without a record of that in the state, as a
// leader does that ends in between. The next leader must add the record, because the node cannot get a worker's
// certificate without it.
func TestDemotionThatWasCutShort(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	id := m2.cfg.Identity.NodeID()
	if err := m1.node.Load().Remove(t.Context(), m2.Raft().ID); err != nil {
		t.Fatal(err)
	}
	if err := m1.Demote(t.Context(), "test", id); err != nil {
		t.Fatal(err)
	}
	testwait.NoError(t, "the node is a worker", func() error {
		if n, _ := m1.View().Node(id); n.RaftID != 0 || n.Role != model.RoleWorker {
			return fmt.Errorf("it is a %s, member %d of the group", n.Role, n.RaftID)
		}
		return nil
	})
}

func TestRemovalRightAfterADemotion(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	id := m1.addManager(t, "m2").cfg.Identity.NodeID()
	startAgent(t, m1.cfg.Identity, m1)
	control := m1.admin(t)
	n, err := control.GetNode(t.Context(), &pb.ObjectRef{Ref: string(id)})
	if err != nil {
		t.Fatal(err)
	}
	n.Spec.Role = pb.Role_ROLE_WORKER
	testwait.NoError(t, "the demotion", func() error {
		_, err := control.UpdateNode(t.Context(), &pb.UpdateNodeRequest{Ref: n.GetId(), Spec: n.GetSpec()})
		return err
	})
	if _, err := control.RemoveNode(t.Context(), &pb.RemoveNodeRequest{Ref: n.GetId(), Force: true}); err != nil {
		t.Fatal(err)
	}
}

// TestDemotion shows that a demoted manager leaves the group, even if it is the leader, and that its next certificate
// is that of a worker.
func TestDemotion(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2, m3 := m1.addManager(t, "m2"), m1.addManager(t, "m3")
	for _, m := range []*running{m1, m2, m3} {
		startAgent(t, m.cfg.Identity, m)
	}
	leader, others := leaderOf(t, []*running{m1, m2, m3})
	control := others[0].admin(t)
	id := leader.cfg.Identity
	ready := func() error {
		list, err := control.ListNodes(t.Context(), &pb.ListNodesRequest{})
		if err != nil {
			return err
		}
		for _, n := range list.GetNodes() {
			if n.GetStatus().GetState() != pb.NodeState_NODE_STATE_READY {
				return fmt.Errorf("node %s is %s", n.GetId(), n.GetStatus().GetState())
			}
		}
		return nil
	}
	testwait.NoError(t, "all nodes are ready", ready)
	n, err := control.GetNode(t.Context(), &pb.ObjectRef{Ref: string(id.NodeID())})
	if err != nil {
		t.Fatal(err)
	}
	n.Spec.Role = pb.Role_ROLE_WORKER
	if _, err := control.UpdateNode(t.Context(), &pb.UpdateNodeRequest{Ref: n.GetId(), Spec: n.GetSpec()}); err != nil {
		t.Fatal(err)
	}
	select {
	case <-leader.Removed():
	case <-time.After(testwait.Limit):
		t.Fatal("the demoted leader is still in the group")
	}
	if err := leader.stop(); err != nil {
		t.Fatal(err)
	}
	leaderOf(t, others)
	conn := others[1].connect(t, id)
	testwait.NoError(t, "it gets a worker's certificate", func() error {
		if err := ca.Renew(t.Context(), conn, id); err != nil {
			return err
		}
		if id.Role() != model.RoleWorker {
			return fmt.Errorf("its new certificate says %s", id.Role())
		}
		return nil
	})
	// The node can no longer use the managers' APIs.
	_, err = pb.NewRaftMembershipClient(others[0].connect(t, id)).Join(t.Context(), &pb.JoinGroupRequest{NodeId: string(id.NodeID()), Addr: "127.0.0.1:1"})
	if status.Code(err) != codes.PermissionDenied {
		t.Fatalf("it may still join the group: %v", err)
	}
}

// localConn calls a manager's CA in the same way as the daemon's local socket.
type localConn struct{ r *running }

func (l localConn) call(ctx context.Context, req *pb.RenewRequest) (*pb.Certificate, error) {
	ctx = rpcauth.WithPeer(ctx, ca.Peer{Subject: ca.Subject{Kind: ca.KindAdmin}, Local: true})
	return l.r.CAServer().AdminCert(ctx, req)
}

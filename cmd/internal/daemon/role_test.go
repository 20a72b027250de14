package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// runMember runs a member without its agent.
func runMember(t *testing.T, id *ca.Identity, via []string, b *manager.Bootstrap) *member {
	t.Helper()
	return runMemberIn(t, t.TempDir(), id, via, b)
}

func runMemberIn(t *testing.T, dir string, id *ca.Identity, via []string, b *manager.Bootstrap) *member {
	t.Helper()
	d := &daemon{cfg: Config{DataDir: dir}, log: slog.New(slog.DiscardHandler)}
	m := newMember(d, id, record{Addresses: addresses{Listen: "127.0.0.1:0"}, Managers: via}, b)
	return startMember(t, m)
}

func startMember(t *testing.T, m *member) *member {
	ctx, cancel := context.WithCancel(context.Background())
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.runManager(ctx) })
	g.Go(func() error { return m.runRenewals(ctx) })
	t.Cleanup(func() {
		cancel()
		if err := g.Wait(); err != nil {
			t.Errorf("member %s: %v", m.id.NodeID(), err)
		}
	})
	return m
}

// managers waits until the node's manager is in a raft group with want voters.
func managers(t *testing.T, m *member, want int) *manager.Manager {
	t.Helper()
	var mgr *manager.Manager
	testwait.NoError(t, fmt.Sprintf("a group of %d", want), func() error {
		mgr = m.manager.Load()
		if mgr == nil {
			return errors.New("no manager runs")
		}
		select {
		case <-mgr.Ready():
		default:
			return errors.New("it is not ready")
		}
		voters := 0
		for _, p := range mgr.Raft().Members {
			if p.Voter {
				voters++
			}
		}
		if voters != want {
			return fmt.Errorf("%d voters", voters)
		}
		return mgr.Linearize(t.Context())
	})
	return mgr
}

// enrol creates the identity of a further manager.
func enrol(t *testing.T, cluster model.Cluster, via *manager.Manager, name string) *ca.Identity {
	t.Helper()
	token, _ := ca.TokenFor(cluster, model.RoleManager)
	joined, err := ca.Join(t.Context(), []string{via.Addr().String()}, token, name, model.AvailabilityActive)
	if err != nil {
		t.Fatal(err)
	}
	return joined.Identity
}

// giveRole changes a node's role through another node's manager, and passes the new role to the node, as its agent
// would do.
func giveRole(t *testing.T, by *manager.Manager, m *member, r model.Role) {
	t.Helper()
	testwait.NoError(t, fmt.Sprintf("it is to be a %s", r), func() error {
		n, _ := by.View().Node(m.id.NodeID())
		n.Spec.Role = r
		results, err := by.Propose(t.Context(), "test", state.UpdateNode{ID: n.ID, Spec: n.Spec})
		if err == nil && results[0].Err != nil {
			err = errors.New(results[0].Err.Message)
		}
		return err
	})
	set := dispatcher.Assignments(by.View(), m.id.NodeID())
	set.Cluster.Managers = []string{by.Addr().String()}
	m.handleAssignments(set)
}

// TestFirstManagerComesBack demotes the manager that has created the cluster, and promotes it again. It must join the
// cluster and not create a second one.
func TestFirstManagerComesBack(t *testing.T) {
	cluster, err := ca.NewCluster(model.DefaultClusterSpec(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	id, node, err := ca.FirstManager(cluster, "m1", model.AvailabilityActive, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	m1 := runMember(t, id, nil, &manager.Bootstrap{Cluster: cluster, Node: node})
	first := managers(t, m1, 1)
	joined := enrol(t, cluster, first, "m2")
	second := managers(t, runMember(t, joined, []string{first.Addr().String()}, nil), 2)

	give := func(r model.Role) { giveRole(t, second, m1, r) }
	give(model.RoleWorker)
	testwait.NoError(t, "it is a worker", func() error {
		if m1.id.Role() != model.RoleWorker || m1.manager.Load() != nil {
			return fmt.Errorf("its certificate says %s", m1.id.Role())
		}
		return nil
	})
	give(model.RoleManager)
	managers(t, m1, 2)
	if n := len(second.Raft().Members); n != 2 {
		t.Fatalf("the other manager knows %d", n)
	}
}

// TestManagerStartsWithTheRole gives a node the role that its certificate has. This happens if a former manager is
// promoted before it hears that it became a worker. Its manager must not wait until the certificate is renewed.
func TestManagerStartsWithTheRole(t *testing.T) {
	cluster, err := ca.NewCluster(model.DefaultClusterSpec(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	id, node, err := ca.FirstManager(cluster, "m1", model.AvailabilityActive, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	d := &daemon{cfg: Config{DataDir: t.TempDir()}, log: slog.New(slog.DiscardHandler)}
	m := newMember(d, id, record{Addresses: addresses{Listen: "127.0.0.1:0"}}, &manager.Bootstrap{Cluster: cluster, Node: node})
	m.setWantedRole(model.RoleWorker)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- m.runManager(ctx) }()
	m.handleAssignments(model.AssignmentSet{Self: node.ID, Nodes: map[model.NodeID]model.Node{node.ID: node}})
	managers(t, m, 1)
	cancel()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
}

// TestPromotionWhileTheManagerStops promotes a node before its former manager has stopped. No further assignment set
// arrives. The node must join the group, whether or not it has renewed its certificate by then.
func TestPromotionWhileTheManagerStops(t *testing.T) {
	for _, certified := range []model.Role{model.RoleWorker, model.RoleManager} {
		t.Run(certified.String(), func(t *testing.T) {
			cluster, err := ca.NewCluster(model.DefaultClusterSpec(), time.Now())
			if err != nil {
				t.Fatal(err)
			}
			id, node, err := ca.FirstManager(cluster, "m1", model.AvailabilityActive, time.Now())
			if err != nil {
				t.Fatal(err)
			}
			first := managers(t, runMember(t, id, nil, &manager.Bootstrap{Cluster: cluster, Node: node}), 1)
			token, _ := ca.TokenFor(cluster, certified)
			via := []string{first.Addr().String()}
			joined, err := ca.Join(t.Context(), via, token, "m2", model.AvailabilityActive)
			if err != nil {
				t.Fatal(err)
			}
			d := &daemon{cfg: Config{DataDir: t.TempDir()}, log: slog.New(slog.DiscardHandler)}
			m := newMember(d, joined.Identity, record{Addresses: addresses{Listen: "127.0.0.1:0"}}, nil)
			giveRole(t, first, m, model.RoleManager)
			m.setWantedRole(model.RoleWorker) // as afterDemotion does
			managers(t, startMember(t, m), 2)
		})
	}
}

package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestLevelWaitsForAllManagers lets one manager keep the cluster at level 1, so that newer fields are not stored. When
// that manager allows more, the level rises automatically.
func TestLevelWaitsForAllManagers(t *testing.T) {
	m1 := initAtLevel(t, 1)
	m2 := m1.addManager(t, "m2")
	id := m1.enrol(t, swarmnet.RoleWorker, "w")
	describe := func(via *running) swarmnet.NodeDescription {
		t.Helper()
		d := swarmnet.NodeDescription{Hostname: "w", FeatureLevel: version.FeatureLevel}
		if _, err := via.Propose(t.Context(), "test", state.OpenSession{Node: id.NodeID(), Manager: via.cfg.Identity.NodeID(), Description: d}); err != nil {
			t.Fatal(err)
		}
		n, _ := via.View().Node(id.NodeID())
		return n.Description
	}
	if d := describe(m2); d.Hostname != "w" || d.FeatureLevel != 0 || m2.View().Level() != 1 {
		t.Fatalf("at level %d the managers store %+v", m2.View().Level(), d)
	}
	held := func(want ...swarmnet.NodeID) {
		t.Helper()
		testwait.NoError(t, "the leader names the managers that hold the level back", func() error {
			if got := slices.Concat(m1.LevelHeldBy(), m2.LevelHeldBy()); !slices.Equal(got, want) {
				return fmt.Errorf("got %v, want %v", got, want)
			}
			return nil
		})
	}
	held(m1.cfg.Identity.NodeID())
	m1.cfg.MaxLevel, m1.cfg.Bootstrap = 0, nil
	m1 = m1.restart(t)
	for _, m := range []*running{m1, m2} {
		testwait.NoError(t, "the cluster has the new level", func() error {
			if level := m.View().Level(); level != version.FeatureLevel {
				return fmt.Errorf("level %d", level)
			}
			return nil
		})
	}
	held()
	if d := describe(m2); d.FeatureLevel != version.FeatureLevel {
		t.Fatalf("the managers store %+v", d)
	}
}

// TestOldManagerIsRefused shows that a node whose version has no feature levels cannot become a manager of a cluster
// with a higher level.
func TestOldManagerIsRefused(t *testing.T) {
	m := initCluster(t)
	if m.View().Level() != version.FeatureLevel {
		t.Fatalf("a new cluster has level %d", m.View().Level())
	}
	want := fmt.Sprintf("the cluster has feature level %d, and its version of swarmnet knows 1; install version", version.FeatureLevel)
	refused := func(err error) {
		t.Helper()
		if s := status.Convert(err); s.Code() != codes.FailedPrecondition || !strings.Contains(s.Message(), want) || strings.Contains(s.Message(), "\n") {
			t.Errorf("got %v", err)
		}
	}
	worker := m.enrol(t, swarmnet.RoleWorker, "w")
	csr, err := worker.Request()
	if err != nil {
		t.Fatal(err)
	}
	_, err = pb.NewCAClient(m.connectWith(t, worker.DialOptions())).Join(t.Context(), &pb.JoinRequest{Token: m.token(t, swarmnet.RoleManager), Csr: csr, Hostname: "old"})
	refused(err)
	// A node that is already a manager and was downgraded.
	id := m.enrol(t, swarmnet.RoleManager, "old")
	_, err = pb.NewRaftMembershipClient(m.connectWith(t, id.DialOptions())).Join(t.Context(), &pb.JoinGroupRequest{NodeId: string(id.NodeID()), Addr: "127.0.0.1:1"})
	refused(err)
	s, err := pb.NewRaftClient(m.connectWith(t, id.DialOptions())).Messages(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Recv()
	refused(err)
}

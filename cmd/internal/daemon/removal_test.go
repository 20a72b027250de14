package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/model"
)

// newCluster runs the first manager of a cluster.
func newCluster(t *testing.T) (*member, model.Cluster) {
	t.Helper()
	cluster, err := ca.NewCluster(model.DefaultClusterSpec(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	id, node, err := ca.FirstManager(cluster, "m1", model.AvailabilityActive, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	m := runMember(t, id, nil, &manager.Bootstrap{Cluster: cluster, Node: node})
	managers(t, m, 1)
	return m, cluster
}

// TestDamagedManagerJoinsAnew starts a manager with unreadable data. The node must go on without it, and the advice
// must be to keep the data. After a demotion and a promotion, which need the other managers' quorum, the node must be a
// manager again.
func TestDamagedManagerJoinsAnew(t *testing.T) {
	m1, cluster := newCluster(t)
	first := managers(t, m1, 1)
	id, via := enrol(t, cluster, first, "m2"), []string{first.Addr().String()}
	dir := t.TempDir()
	seat := filepath.Join(dir, "manager", "seat.json")
	if err := os.MkdirAll(filepath.Dir(seat), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(seat, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	m2 := runMemberIn(t, dir, id, via, nil)
	testwait.NoError(t, "the manager has stopped", func() error {
		if m2.managerError() == nil {
			return errors.New("it runs")
		}
		return nil
	})
	if _, err := m2.d.manager(); err == nil {
		t.Error("a node without membership has a manager")
	}
	if cure := m2.managerRemedy(); !strings.Contains(cure, "do not delete") || !strings.Contains(cure, "--force-new-cluster") {
		t.Errorf("no other manager is known to be healthy, and the advice is: %s", cure)
	}

	giveRole(t, first, m2, model.RoleWorker)
	testwait.NoError(t, "it is a worker", func() error {
		if m2.id.Role() != model.RoleWorker || m2.managerError() != nil {
			return errors.New("not yet")
		}
		return nil
	})
	giveRole(t, first, m2, model.RoleManager)
	managers(t, m2, 2)
	kept, err := filepath.Glob(filepath.Join(dir, "manager.old-*", "seat.json"))
	if err != nil || len(kept) != 1 {
		t.Fatalf("the damaged data is in %v, %v", kept, err)
	}
	if b, err := os.ReadFile(kept[0]); err != nil || string(b) != "damaged" {
		t.Errorf("the damaged data is %q, %v", b, err)
	}
}

// TestRemovalIsBelievedWithoutQuorum reports to a node that it was removed. The node must ignore that if its own
// manager is in a group with a quorum.
func TestRemovalIsBelievedWithoutQuorum(t *testing.T) {
	m1, _ := newCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- m1.awaitRemoval(ctx) }()
	m1.reportRemoval("")
	testwait.NoError(t, "it has looked at its manager", func() error {
		if len(m1.removalReported) > 0 {
			return errors.New("not yet")
		}
		return nil
	})
	m1.reportRemoval("") // received only after the first report was handled
	testwait.NoError(t, "it has judged the first", func() error {
		if len(m1.removalReported) > 0 {
			return errors.New("not yet")
		}
		return nil
	})
	select {
	case err := <-ended:
		t.Fatalf("a manager with a quorum believes it: %v", err)
	default:
	}
	cancel()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}

	worker := newMember(m1.d, m1.id, record{}, nil)
	worker.reportRemoval("")
	if err := worker.awaitRemoval(t.Context()); !errors.As(err, new(removedError)) {
		t.Fatalf("a node without a manager: %v", err)
	}
}

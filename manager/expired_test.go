package manager

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// expire gives a node an expired certificate, as after a long power failure.
func expire(t *testing.T, m *running, id *ca.Identity) {
	t.Helper()
	reissue(t, m, id, time.Now(), -time.Minute)
	if !id.Expired() {
		t.Fatal("the certificate has not run out")
	}
}

func reissue(t *testing.T, m *running, id *ca.Identity, at time.Time, lifetime time.Duration) {
	t.Helper()
	c, _ := m.View().Cluster()
	root, err := ca.OpenRoot(c.CA)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := id.Request()
	if err != nil {
		t.Fatal(err)
	}
	cert, _, err := root.Sign(csr, ca.Subject{Cluster: c.ID, Node: id.NodeID(), Kind: ca.KindOf(id.Role())}, lifetime, at)
	if err != nil {
		t.Fatal(err)
	}
	if err := id.Install(cert); err != nil {
		t.Fatal(err)
	}
}

// TestExpiredCertificatesLockNobodyOut lets all certificates of a cluster expire while all managers are down.
func TestExpiredCertificatesLockNobodyOut(t *testing.T) {
	m1 := initCluster(t)
	all := []*running{m1, m1.addManager(t, "m2"), m1.addManager(t, "m3")}
	worker, removed := m1.enrol(t, model.RoleWorker, "w1"), m1.enrol(t, model.RoleWorker, "w2")
	control := m1.admin(t)
	if _, err := control.RemoveNode(t.Context(), &pb.RemoveNodeRequest{Ref: string(removed.NodeID()), Force: true}); err != nil {
		t.Fatal(err)
	}
	for _, id := range []*ca.Identity{worker, removed, all[0].cfg.Identity, all[1].cfg.Identity, all[2].cfg.Identity} {
		expire(t, m1, id)
	}
	for _, m := range all {
		m.stop()
	}
	for i, m := range all {
		all[i] = m.restart(t)
	}
	for _, m := range all {
		testwait.NoError(t, "a manager renews its own certificate", func() error { return m.Renew(t.Context()) })
		if m.cfg.Identity.Expired() {
			t.Fatal("the new certificate has run out")
		}
	}

	// A worker with an expired certificate may only renew it.
	agent := startAgent(t, worker, all[1])
	<-agent.done
	if _, err := agent.state(); status.Code(err) != codes.Unauthenticated || !strings.Contains(err.Error(), "ran out") {
		t.Fatalf("a session with an expired certificate ended with %v", err)
	}
	if err := ca.Renew(t.Context(), all[1].connect(t, removed), removed); !isRemoved(err, removed) {
		t.Fatalf("a removed node renews: %v", err)
	}
	if err := ca.Renew(t.Context(), all[1].connect(t, worker), worker); err != nil {
		t.Fatal(err)
	}
	agent = startAgent(t, worker, all[1])
	testwait.NoError(t, "the worker's session", func() error {
		set, err := agent.state()
		if err == nil && set.Self == "" {
			err = errors.New("no assignments")
		}
		return err
	})
}

// TestSoleManagerRenews lets the certificate of the only manager expire.
func TestSoleManagerRenews(t *testing.T) {
	m := initCluster(t)
	expire(t, m, m.cfg.Identity)
	m = m.restart(t)
	testwait.NoError(t, "it renews", func() error {
		if err := m.Renew(t.Context()); err != nil {
			return err
		}
		if m.cfg.Identity.Expired() {
			return fmt.Errorf("good until %s", m.cfg.Identity.Expiry())
		}
		return nil
	})
}

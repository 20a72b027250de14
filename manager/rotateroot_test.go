package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestOldRootIsWorthless shows what certificates of a replaced root can still do, and how long a node may be away.
func TestOldRootIsWorthless(t *testing.T) {
	m, ctx := initClusterWith(t, 100*time.Millisecond, time.Second), t.Context()
	self, worker := m.cfg.Identity, m.enrol(t, model.RoleWorker, "w1")
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	refuses := func(want string) {
		t.Helper()
		if _, err := m.ca.RotateRoot(ctx, &pb.RotateRootRequest{}); !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("%v, want %q", err, want)
		}
	}
	refuses("can change its root")
	for _, id := range []model.NodeID{self.NodeID(), worker.NodeID()} {
		d := model.NodeDescription{FeatureLevel: version.FeatureLevel}
		must(m.Propose(ctx, "test", state.OpenSession{Node: id, Manager: self.NodeID(), Description: d}))
	}
	before, _ := m.View().Cluster()
	expire(t, m, worker)
	stranger, _, err := ca.FirstManager(before, "x", model.AvailabilityActive, before.Meta.CreatedAt)
	must(nil, err)
	open, err := m.admin(t).Events(ctx, &pb.EventsRequest{})
	must(nil, err)

	outsider, admin := m.connect(t, stranger), m.admin(t)
	must(admin.GetCluster(ctx, &pb.GetClusterRequest{}))
	if err := ca.Renew(ctx, outsider, stranger); !isRemoved(err, stranger) {
		t.Fatal(err)
	}

	// The state alone decides about admins, even if this manager has not renewed its certificate.
	must(m.ca.RotateRoot(ctx, &pb.RotateRootRequest{}))
	must(m.Propose(ctx, "test", state.EndRootRotation{Stage: 1}))
	if _, err := admin.GetCluster(ctx, &pb.GetClusterRequest{}); status.Code(err) != codes.Unauthenticated {
		t.Errorf("an open connection of an admin with the old root: %v", err)
	}
	for range 31 {
		r, err := m.ca.RotateRoot(ctx, &pb.RotateRootRequest{})
		must(nil, err)
		testwait.NoError(t, "the rotation ends", func() error {
			if err := m.Renew(ctx); err != nil || self.RootStage() != r.GetEndStage() {
				return fmt.Errorf("stage %d, %v", self.RootStage(), err)
			}
			return nil
		})
	}
	refuses("has missed 32 rotations")
	testwait.NoError(t, "the stranger's connection is closed", func() error {
		if s := outsider.GetState(); s == connectivity.Ready {
			return fmt.Errorf("it is %v", s)
		}
		return nil
	})
	for err == nil { // the admin's stream ends
		_, err = open.Recv()
	}
	for _, id := range []*ca.Identity{worker, stranger} {
		agent := startAgent(t, id, m)
		<-agent.done
		if _, err := agent.state(); status.Code(err) != codes.Unauthenticated {
			t.Errorf("a session with the old root ended with %v", err)
		}
	}
	if err := ca.Renew(ctx, m.connect(t, stranger), stranger); !isRemoved(err, stranger) {
		t.Errorf("a certificate of the old root for an unknown key is renewed: %v", err)
	}
	must(nil, ca.Renew(ctx, m.connect(t, worker), worker))
	if worker.RootDigest() != self.RootDigest() || worker.Expired() {
		t.Error("the worker has not caught up")
	}
}

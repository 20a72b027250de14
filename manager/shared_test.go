package manager

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// TestConcurrentCallersShareEntries has callers add a node each at the same time. Each gets its own result. A command
// that is too large only affects its caller.
func TestConcurrentCallersShareEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(t, rand.New(rand.NewPCG(1, 1)), 1, 0)
		one := h.list[0]
		h.must(one, "make the cluster", func(ctx context.Context) error {
			cluster := model.Cluster{ID: model.ClusterID(model.NewID()), Spec: model.DefaultClusterSpec()}
			_, err := one.manager.Propose(ctx, "init", state.CreateCluster{Cluster: cluster})
			return err
		})
		add := func(id model.NodeID, label string) *call {
			return h.call(one, operation{}, func(ctx context.Context, _ *call) error {
				node := model.Node{ID: id, Spec: model.NodeSpec{Role: model.RoleWorker, Labels: map[string]string{"label": label}}}
				results, err := one.manager.Propose(ctx, "admin", state.CreateNode{Node: node})
				if err != nil {
					return err
				}
				return controlapi.Rejection(results[0])
			})
		}
		for _, large := range []string{"", strings.Repeat("x", maxChange)} {
			before := one.manager.Raft().Applied
			var calls []*call
			twice := model.NodeID(model.NewID())
			for range 10 {
				calls = append(calls, add(model.NodeID(model.NewID()), ""))
			}
			calls = append(calls, add(twice, ""), add(twice, ""), add(model.NodeID(model.NewID()), large))
			h.settle(func() bool { return len(h.calls) == 0 })
			for i, c := range calls {
				want := codes.OK
				switch {
				case i == 11:
					want = codes.AlreadyExists
				case i == 12 && large != "":
					want = codes.InvalidArgument
				}
				if status.Code(c.err) != want {
					t.Errorf("call %d: got %v, want %v", i, c.err, want)
				}
			}
			if n := one.manager.Raft().Applied - before; large == "" && n != sharedAtOnce+1 {
				t.Errorf("%d calls took %d entries", len(calls), n)
			}
		}
	})
}

package controlapi

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// behind is a manager with an outdated state until it reads or writes.
type behind struct {
	Backend
	old, newest *state.State
	reads       int
}

func (b *behind) View() *state.State { return b.old }

func (b *behind) Linearize(context.Context) error {
	b.reads++
	b.old = b.newest
	return nil
}

func (b *behind) Propose(_ context.Context, _ string, cmds ...state.Command) ([]state.Result, error) {
	var results []state.Result
	for _, c := range cmds {
		next, r, _ := state.Apply(b.newest, c, state.Meta{At: time.Unix(1000, 0)})
		b.newest, results = next, append(results, r)
	}
	b.old = b.newest
	return results, nil
}

// TestUpdateNodeBehind shows that a node which is named by its id is updated without a read of the newest state. A name
// needs that read, because another node may have had it before.
func TestUpdateNodeBehind(t *testing.T) {
	id := func(name string) model.NodeID { return model.NodeID(model.DeriveID(name)) }
	do := func(s *state.State, cmds ...state.Command) *state.State {
		for _, c := range cmds {
			next, r, _ := state.Apply(s, c, state.Meta{At: time.Unix(1000, 0)})
			if r.Err != nil {
				t.Fatal(r.Err)
			}
			s = next
		}
		return s
	}
	create := func(name string, as model.NodeID) state.Command {
		return state.CreateNode{Node: model.Node{ID: as, Spec: model.NodeSpec{Name: name}}}
	}
	old := do(state.New(), state.CreateCluster{Cluster: model.Cluster{ID: model.ClusterID(id("cluster")), Spec: model.DefaultClusterSpec()}},
		state.RaiseLevel{Level: version.FeatureLevel},
		create("stays", id("stays")), create("moves", id("first")), create("", id("goes")))
	newest := do(old, state.RemoveNode{ID: id("first")}, create("moves", id("second")), create("late", id("late")),
		state.RemoveNode{ID: id("goes")}, create(string(id("goes")), id("heir")))
	for _, c := range []struct {
		ref   string
		want  model.NodeID
		reads int
	}{
		{string(id("stays")), id("stays"), 0},
		{"stays", id("stays"), 1},
		{"moves", id("second"), 1},
		{string(id("late")), id("late"), 1},
		{string(id("goes")), id("heir"), 1},
		{string(id("first")), "", 1},
		{"nobody", "", 1},
	} {
		b := &behind{old: old, newest: newest}
		n, err := New(b).UpdateNode(t.Context(), &pb.UpdateNodeRequest{Ref: c.ref, Spec: &pb.NodeSpec{Labels: map[string]string{"a": "b"}}})
		if c.want == "" {
			if status.Code(err) != codes.NotFound || b.newest != newest {
				t.Errorf("%s: %v", c.ref, err)
			}
		} else if err != nil || n.GetId() != string(c.want) || n.GetSpec().GetLabels()["a"] != "b" {
			t.Errorf("%s: %v, %v; want %s changed", c.ref, n, err, c.want)
		}
		if b.reads != c.reads {
			t.Errorf("%s: %d reads, want %d", c.ref, b.reads, c.reads)
		}
	}
}

package manager

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// keyWorld runs the schedule of gossip keys on a state, in virtual time.
type keyWorld struct {
	t        *testing.T
	s        *state.State
	now      time.Time
	schedule gossipKeySchedule
}

func newKeyWorld(t *testing.T) *keyWorld {
	w := &keyWorld{t: t, s: state.New(), now: time.Now()}
	c, err := ca.NewCluster(model.DefaultClusterSpec(), w.now)
	if err != nil {
		t.Fatal(err)
	}
	c.FeatureLevel = version.FeatureLevel
	w.do(state.CreateCluster{Cluster: c})
	return w
}

func (w *keyWorld) do(c state.Command) (r state.Result) {
	w.s, r, _ = state.Apply(w.s, c, state.Meta{At: w.now})
	if r.Err != nil {
		w.t.Fatalf("%T: %v", c, r.Err)
	}
	return r
}

func (w *keyWorld) addNode() model.NodeID {
	return model.NodeID(w.do(state.CreateNode{Node: model.Node{ID: model.NodeID(model.NewID())}}).ID)
}

func (w *keyWorld) keys() (ids []uint32) {
	c, _ := w.s.Cluster()
	for _, k := range c.GossipKeys {
		ids = append(ids, k.ID)
	}
	return ids
}

// pass lets time pass. Nodes before and after each step must understand each other.
func (w *keyWorld) pass(d time.Duration) {
	for end := w.now.Add(d); ; {
		step, due := w.schedule.next(w.s, w.now)
		switch {
		case step != nil:
			before := w.keys()
			w.do(step)
			if after := w.keys(); !slices.Contains(before, after[0]) || !slices.Contains(after, before[0]) {
				w.t.Fatalf("keys %v follow %v", after, before)
			}
		case due.IsZero() || due.After(end):
			w.now = end
			return
		default:
			w.now = due
		}
	}
}

func (w *keyWorld) after(d time.Duration, want string) {
	w.t.Helper()
	w.pass(d)
	if fmt.Sprint(w.keys()) != want {
		w.t.Fatalf("the keys are %v, want %s", w.keys(), want)
	}
}

func TestGossipKeysFollowTheirSchedule(t *testing.T) {
	w := newKeyWorld(t)
	w.after(12*time.Hour-time.Second, "[1]")
	w.after(3*time.Second, "[1 2]")
	w.schedule = gossipKeySchedule{} // a new leader
	w.after(2*time.Second, "[1 2]")
	w.after(time.Second, "[2 1]")
	w.after(time.Minute, "[2]")
	w.after(48*time.Hour, "[6]")

	w.do(state.RemoveNode{ID: w.addNode()})
	w.after(5*time.Second, "[7]")
}

func TestGossipKeysEndInTimeWhileNodesKeepBeingRemoved(t *testing.T) {
	w := newKeyWorld(t)
	var known []uint32 // the newest key of each removed node
	for i := range 100 {
		if i >= 15 && slices.Min(w.keys()) <= known[i-15] {
			t.Fatalf("the keys are %v, 7.5 s after a node with key %d was removed", w.keys(), known[i-15])
		}
		known = append(known, slices.Max(w.keys()))
		w.do(state.RemoveNode{ID: w.addNode()})
		w.pass(500 * time.Millisecond)
	}
}

package dispatcher

import (
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func TestPauseGrowsWithWhatARoundHasSent(t *testing.T) {
	for _, c := range []struct {
		nodes, sessions, told, objects int // objects for each node that is told
		want                           time.Duration
	}{
		{3, 1, 1, 1, 12 * time.Millisecond},
		{40, 10, 10, 1, 160 * time.Millisecond},
		{1000, 500, 0, 0, 0},
		{1000, 500, 5, 1, 40 * time.Millisecond},
		{1000, 500, 500, 1, 300 * time.Millisecond},
		{1000, 500, 500, 400, time.Second},
		{1000, 500, 500, 5000, 2 * time.Second},
	} {
		var cost Cost
		for i := range c.sessions {
			cost.Add(wire.Delta{RemovedEndpoints: make([]model.EndpointID, c.objects)}, i < c.told)
		}
		if got := cost.Pause(c.nodes); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// The work of a delta, counted in allocations, depends on the change and not on the size of the set.
func TestDeltaDoesNotReadTheWholeSet(t *testing.T) {
	work := func(tasks int) float64 {
		w := newWorld(t, "n1")
		w.network("ingress", 0, true)
		w.network("app", 1, false)
		nodes := make([]string, tasks)
		for i := range nodes {
			nodes[i] = "n1"
		}
		w.service("web", "app", 1, 0, nodes...)
		before := Feed{Node: id[model.NodeID]("n1")}
		before.Complete(w.s)
		running := model.TaskStatus{State: model.TaskRunning}
		w.do(state.UpdateTaskStatus{Task: id[model.TaskID]("web.1"), Node: before.Node, Epoch: 1, Status: running})
		return testing.AllocsPerRun(10, func() {
			f := before
			if d, _ := f.Delta(w.s); len(d.Set.Tasks) != 1 || len(d.Set.Endpoints) != 1 {
				t.Fatalf("the delta has %s", show(d.Set))
			}
		})
	}
	if few, many := work(2), work(200); many > 1.5*few {
		t.Errorf("a delta takes %.0f allocations with 2 tasks, and %.0f with 200", few, many)
	}
}

func TestANewSecretDoesNotReadRunningTasks(t *testing.T) {
	work := func(tasks int) float64 {
		w := newWorld(t, "n1")
		w.network("app", 1, false)
		w.service("web", "app", 1, 0, slices.Repeat([]string{"n1"}, tasks)...)
		before := Feed{Node: id[model.NodeID]("n1")}
		for task := range w.s.Tasks() {
			running := model.TaskStatus{State: model.TaskRunning}
			w.do(state.UpdateTaskStatus{Task: task.ID, Node: before.Node, Epoch: 1, Status: running})
		}
		before.Complete(w.s)
		content := model.SecretVersion{ID: id[model.SecretID]("key"), Data: []byte("x")}
		w.do(state.PutSecret{Secret: model.Secret{Kind: model.KindSecret, Name: "key", Versions: []model.SecretVersion{content}}})
		return testing.AllocsPerRun(10, func() {
			f := before
			if d, changed := f.Delta(w.s); changed {
				t.Fatalf("the delta has %s", show(d.Set))
			}
		})
	}
	if few, many := work(2), work(200); many > 1.5*few {
		t.Errorf("a secret takes %.0f allocations beside 2 tasks, and %.0f beside 200", few, many)
	}
}

func TestALateManagerPausesLonger(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ pause, grace, want time.Duration }{
		{300 * ms, 0, 300 * ms},
		{300 * ms, 800 * ms, 1500 * ms},
		{300 * ms, 5000 * ms, maxPause},
		{12 * ms, 5000 * ms, 312 * ms}, // three nodes
		{0, 5000 * ms, 0},
	} {
		if got := stretchPause(c.pause, c.grace); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

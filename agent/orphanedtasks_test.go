package agent

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// stuckMesh is a balancer that does not apply published ports while it is held.
type stuckMesh struct {
	fakeBalancer
	held chan struct{}
}

func (s stuckMesh) Mesh(ctx context.Context, m ingress.Mesh) error {
	select {
	case <-s.held:
		return s.fakeBalancer.Mesh(ctx, m)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A task that the managers have given up keeps its network until its workload has stopped, because this node's
// balancers may still lead to it.
func TestTaskGivenUpKeepsItsNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, dir := newHost(), t.TempDir()
		b := newBossFor(t, h)
		_, stop := startAgent(t, h, dir, b.addr)
		b.sets <- assignments(1, want("t1", model.DesireRunning, model.TaskAssigned))
		testwait.Until(t, "the task runs", func() bool { return b.last("t1").State == model.TaskRunning })
		testwait.Until(t, "the set is acknowledged", func() bool { b.mu.Lock(); defer b.mu.Unlock(); return b.applied == 1 })
		stop()
		synctest.Wait() // its stream has ended, and cannot take the next set

		lb := stuckMesh{fakeBalancer{h}, make(chan struct{})}
		startAgentWith(t, h, lb, dir, b.addr)
		set := assignments(2, want("t1", model.DesireShutdown, model.TaskOrphaned))
		clear(set.Endpoints)
		b.sets <- set
		synctest.Wait()
		state := func() (networks int, phase executor.Phase) {
			h.mu.Lock()
			defer h.mu.Unlock()
			return len(h.fabric.Networks), h.workloads["t1"].Phase
		}
		if n, phase := state(); n != 1 || phase != executor.Running {
			t.Errorf("%d networks, workload %s, before the published ports are updated", n, phase)
		}
		close(lb.held)
		testwait.Until(t, "the task and its network are gone", func() bool { n, phase := state(); return n == 0 && phase == executor.Ended })
	})
}

func TestKeepGivenUp(t *testing.T) {
	last := assignments(1, want("t1", model.DesireRunning, model.TaskRunning), want("t2", model.DesireRunning, model.TaskRunning))
	given := func() model.AssignmentSet {
		set := assignments(2, want("t1", model.DesireShutdown, model.TaskOrphaned), want("t2", model.DesireShutdown, model.TaskOrphaned))
		clear(set.Endpoints)
		return set
	}
	runs := func(id model.TaskID) bool { return id == "t1" }
	got := keepOrphanedTaskEndpoints(last, given(), runs).Endpoints
	if ep, ok := got["t1e"]; len(got) != 1 || !ok || ep.Desired != model.DesireShutdown {
		t.Errorf("kept %v", got)
	}

	taken := given()
	other := last.Endpoints["t1e"]
	other.ID, other.Task, other.Node = "new", "t9", "n2"
	taken.Endpoints["new"] = other
	if got := keepOrphanedTaskEndpoints(last, taken, runs).Endpoints; !maps.EqualFunc(got, taken.Endpoints, model.PeerEndpoint.Equal) {
		t.Errorf("its address has been assigned again, but it kept it: %v", got)
	}
	gone := given()
	clear(gone.Networks)
	if got := keepOrphanedTaskEndpoints(last, gone, runs).Endpoints; len(got) != 0 {
		t.Errorf("its network is gone, but it kept %v", got)
	}
	foreign := given()
	foreign.Cluster.ID = "c2"
	if got := keepOrphanedTaskEndpoints(last, foreign, runs).Endpoints; len(got) != 0 {
		t.Errorf("kept %v of another cluster", got)
	}
}

package planner

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

var onlyService = model.ServiceID(model.DeriveID("a"))

// end ends all running tasks in order, those of the failing slots with a failure. It returns their slots.
func (l *large) end(failing func(slot uint32) bool) (slots []uint32) {
	l.settle()
	var cmds []state.Command
	for t := range l.s.Shared().TasksByService(onlyService) {
		if t.Status.State != model.TaskRunning {
			continue
		}
		status := model.TaskStatus{State: model.TaskComplete}
		if failing(t.Slot) {
			status.State = model.TaskFailed
		}
		cmds = append(cmds, state.UpdateTaskStatus{Task: t.ID, Node: t.Node, Status: status})
		slots = append(slots, t.Slot)
	}
	l.apply(cmds...)
	l.settle()
	return slots
}

func always(uint32) bool { return true }
func never(uint32) bool  { return false }

// changeLeader continues with nothing but a snapshot.
func (l *large) changeLeader() {
	var b bytes.Buffer
	must(l.s.Snapshot().WriteTo(&b))
	l.s, l.follower = must(state.Restore(&b)), Follower{}
}

// oneService returns a cluster of one node, with a service that has no network.
func oneService(t *testing.T, spec model.ServiceSpec) (*large, model.Service) {
	l := newLarge(t, 1, 0, 0)
	spec.Name, spec.Task.Command = "a", []string{"x"}
	v := model.Service{ID: onlyService, Spec: spec}
	l.apply(state.CreateService{Service: v})
	return l, v
}

func restarting(attempts uint32, window time.Duration) model.ServiceSpec {
	policy := model.RestartPolicy{Condition: model.RestartAny, MaxAttempts: attempts, Window: window}
	return model.ServiceSpec{Replicas: 1, Task: model.TaskSpec{Restart: policy}}
}

// The counts of attempts restart a task exactly when a list of all its restarts would.
func TestCountedAttemptsAgreeWithAList(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		window := time.Duration(rapid.IntRange(0, 2).Draw(r, "window")) * 10 * time.Second
		attempts := rapid.IntRange(4, 12).Draw(r, "attempts")
		spec := restarting(uint32(attempts), window)
		if rapid.Bool().Draw(r, "global") {
			spec.Mode, spec.Replicas = model.Global, 0
		}
		l, _ := oneService(t, spec)
		l.settle()
		running := true
		var restarts []time.Time
		restartIfAllowed := func() {
			restarts = slices.DeleteFunc(restarts, func(at time.Time) bool { return window > 0 && l.now.Sub(at) >= window })
			if !running && len(restarts) < attempts {
				running = true
				restarts = append(restarts, l.now)
			}
		}
		for i := range 25 {
			l.now = l.now.Add(time.Duration(rapid.IntRange(0, 2).Draw(r, "pause")) * time.Second)
			restartIfAllowed()
			if ran := len(l.end(always)) > 0; ran != running {
				r.Fatalf("in step %d, a task ran: %t, want %t", i, ran, running)
			}
			running = false
			restartIfAllowed()
		}
		if n := l.s.TaskCount(); n > 6 {
			r.Errorf("%d tasks are stored", n)
		}
	})
}

func TestManyAttemptsTakeLittleRoom(t *testing.T) {
	for _, window := range []time.Duration{0, 10 * time.Minute} {
		l, _ := oneService(t, restarting(300, window))
		begin, ran := l.now, 0
		for range 310 {
			ran += len(l.end(always))
			l.now = l.now.Add(time.Second)
		}
		l.changeLeader()
		ran += len(l.end(always))
		entries := 0
		for task := range l.s.Tasks() {
			entries += len(task.Attempts)
		}
		if ran != 301 || l.s.TaskCount() != 6 || entries > 66 {
			t.Errorf("window %s: %d tasks ran, and %d are stored with %d counts", window, ran, l.s.TaskCount(), entries)
		}
		if window == 0 {
			continue
		}
		l.now = Run(l.s, l.now, time.Time{}).Next
		if wait := l.now.Sub(begin); wait < window || wait > window+window/64 || len(l.end(always)) != 1 {
			t.Errorf("no restart when the window has passed: the next plan is due after %s", wait)
		}
	}
}

func TestLongJobCountsItsSlots(t *testing.T) {
	const total, concurrent = limits.JobHistory + 400, 200
	spec := model.ServiceSpec{Mode: model.ReplicatedJob, Replicas: total, MaxConcurrent: concurrent}
	spec.Task.Restart.Condition = model.RestartNone
	l, v := oneService(t, spec)
	run := func(what string, failing func(uint32) bool, wantRuns int, completed uint32) {
		t.Helper()
		l.apply(state.UpdateService{ID: v.ID, Spec: v.Spec})
		var ran []uint32
		for slots := l.end(failing); slots != nil && len(ran) <= total; slots = l.end(failing) {
			ran = append(ran, slots...)
		}
		slices.Sort(ran)
		if len(ran) != wantRuns || len(slices.Compact(ran)) != wantRuns {
			t.Fatalf("%s: %d tasks ran, want %d in different slots", what, len(ran), wantRuns)
		}
		now, _ := l.s.Service(v.ID)
		st, done := orchestrator.StatusIn(l.s, now), completed == v.Spec.Replicas
		if st.Completed != completed || st.Converged != done || !done && len(st.Problems) == 0 {
			t.Fatalf("%s: %+v, want %d completions", what, st, completed)
		}
		if l.s.TaskCount() > limits.JobHistory || len(now.Finished) > 2 {
			t.Fatalf("%s: %d tasks and %d ranges are stored", what, l.s.TaskCount(), len(now.Finished))
		}
	}
	run("the first run", never, total, total)
	l.changeLeader()
	run("another leader", never, 0, total)
	v.Spec.Replicas = 100
	run("fewer replicas", never, 0, 100)
	v.Spec.Replicas = total
	run("more replicas", func(slot uint32) bool { return slot == 150 }, total-100, total-1)
	v.Spec.Replicas = 100
	run("without the failure", never, 0, 100)
	v.Spec.Replicas, v.Spec.Task.Env = total, []string{"RUN=2"}
	run("a new run that fails", always, total, 0)
	v.Spec.Replicas = 100
	run("only counted failures", never, 0, 0)
}

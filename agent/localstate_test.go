package agent

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/local/store"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// alone is an agent on a node outside any cluster, with the node's own networks and sandboxes.
type alone struct {
	*testing.T
	h     *host
	a     *Agent
	local *store.Store
	stop  func()
}

func startAlone(t *testing.T) *alone {
	t.Helper()
	s, err := store.Open(t.TempDir(), local.Env{Now: time.Now()}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	w := &alone{T: t, h: newHost(), local: s}
	w.restart()
	return w
}

// restart runs another agent on the same host.
func (w *alone) restart() {
	w.Helper()
	if w.stop != nil {
		w.stop()
	}
	dir := w.TempDir()
	cfg := Config{DataDir: dir, RunDir: dir, Hostname: "h1", Local: w.local}.withDefaults()
	a := newAgent(cfg, parts{fabric: fakeFabric{w.h}, balancer: fakeBalancer{w.h}, sandboxes: fakeSandboxes{w.h}, gossip: noGossip{}, resolver: fakeResolver{w.h}, executor: fakeExecutor{w.h}, watcher: deaf{}, paths: wide{}}, nil)
	w.h.changed = a.runners.WorkloadChanged
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	w.a = a
	w.stop = func() {
		cancel()
		if err := <-ended; err != nil {
			w.Error(err)
		}
		w.stop = nil
	}
	w.Cleanup(func() {
		if w.stop != nil {
			w.stop()
		}
	})
}

func (w *alone) step(f func(local.State) (local.State, local.Sandbox, error)) {
	w.Helper()
	if _, err := w.local.Step(func(s local.State) (local.State, error) { s, _, err := f(s); return s, err }); err != nil {
		w.Fatal(err)
	}
}

func (w *alone) run(name string, spec model.SandboxSpec) {
	w.Helper()
	spec.Name, spec.Task.Command = name, []string{"x"}
	w.step(func(s local.State) (local.State, local.Sandbox, error) {
		return s.CreateSandbox(model.TaskID(name), spec, local.Env{Now: time.Now()})
	})
	w.start(name)
}

func (w *alone) start(name string) {
	w.Helper()
	w.step(func(s local.State) (local.State, local.Sandbox, error) {
		return s.Start(name, local.Env{Now: time.Now()})
	})
}

func (w *alone) until(name string, want model.SandboxState) {
	w.Helper()
	testwait.Until(w.T, name+" is "+want.String(), func() bool { return w.local.Read().Sandboxes[model.TaskID(name)].State == want })
}

func (w *alone) end(name string, code int) {
	fakeExecutor{w.h}.set(model.TaskID(name), "", func(st *executor.Status) {
		st.Phase, st.ExitCode, st.EndedAt, st.Run = executor.Ended, code, time.Now(), w.local.Read().Sandboxes[model.TaskID(name)].Run
	})
}

func restarting(c model.RestartCondition) (spec model.SandboxSpec) {
	spec.Task.Restart = model.RestartPolicy{Condition: c, Delay: time.Millisecond}
	return spec
}

func TestLifeOfASandbox(t *testing.T) {
	w := startAlone(t)
	w.run("web", restarting(model.RestartNone))
	w.until("web", model.SandboxRunning)
	w.step(func(s local.State) (local.State, local.Sandbox, error) { return s.Stop("web", "", -1) })
	w.until("web", model.SandboxExited)
	testwait.Until(t, "its namespace is gone", func() bool { return strings.Contains(w.h.did(), "delete web") })
	w.start("web")
	w.until("web", model.SandboxRunning)
	w.step(func(s local.State) (local.State, local.Sandbox, error) { return s.RemoveSandbox("web", true) })
	testwait.Until(t, "it is gone", func() bool { return len(w.local.Read().Sandboxes) == 0 })
	want := "make web\nstart web\nstop web\ndelete web\nmake web\nstart web\nforget web\ndelete web"
	// A plan that still has the sandbox's record repeats the removal, which finds nothing left.
	repeats, inOrder := strings.CutPrefix(w.h.did(), want)
	if !inOrder || strings.NewReplacer("\nforget web", "", "\ndelete web", "").Replace(repeats) != "" {
		t.Errorf("done:\n%s\nwant:\n%s", w.h.did(), want)
	}
}

func TestSandboxIsStartedAgain(t *testing.T) {
	w := startAlone(t)
	w.run("web", restarting(model.RestartOnFailure))
	w.until("web", model.SandboxRunning)
	w.end("web", 1)
	testwait.Until(t, "it runs again", func() bool {
		sb := w.local.Read().Sandboxes["web"]
		return sb.Restarts == 1 && sb.State == model.SandboxRunning
	})
	if got := w.h.did(); strings.Contains(got, "delete web") {
		t.Errorf("its network stack did not stay:\n%s", got)
	}
	w.end("web", 0)
	w.until("web", model.SandboxExited)
}

func TestSandboxesAndTheAgent(t *testing.T) {
	w := startAlone(t)
	w.run("stays", restarting(model.RestartAny))
	w.run("once", restarting(model.RestartNone))
	w.until("stays", model.SandboxRunning)
	w.until("once", model.SandboxRunning)
	before := w.h.did()
	w.restart()
	testwait.Until(t, "the new agent has looked", func() bool {
		return w.a.runners.Wanted("once").Desired == model.DesireRunning && w.a.runners.Wanted("stays").Desired == model.DesireRunning
	})
	if got := w.h.did(); got != before {
		t.Errorf("a restart of the agent did %s", strings.TrimPrefix(got, before))
	}
	w.stop()
	w.h.do("power cut", func() { clear(w.h.workloads); clear(w.h.sandboxes) })
	w.restart()
	w.until("once", model.SandboxExited)
	testwait.Until(t, "the one with a policy runs again", func() bool {
		sb := w.local.Read().Sandboxes["stays"]
		return sb.State == model.SandboxRunning && sb.Restarts == 1
	})
	if sb := w.local.Read().Sandboxes["once"]; sb.Status.ExitCode != 137 || sb.Status.Err != "node restarted" {
		t.Errorf("the other: %+v", sb.Status)
	}
}

func TestStackOutlivesItsOwner(t *testing.T) {
	w := startAlone(t)
	w.run("owner", restarting(model.RestartNone))
	w.until("owner", model.SandboxRunning)
	shared := restarting(model.RestartNone)
	shared.Mode, shared.SharedWith = model.ModeShared, "owner"
	w.run("tools", shared)
	w.until("tools", model.SandboxRunning)
	w.end("owner", 0)
	w.until("owner", model.SandboxExited)
	i := slices.IndexFunc(w.a.Sandboxes(), func(sb local.Sandbox) bool { return sb.ID == "tools" })
	if msg := w.a.Sandboxes()[i].Status.Message; !strings.Contains(msg, "owner") || !strings.Contains(msg, "stopped") {
		t.Errorf("the sharer says %q", msg)
	}
	testwait.Until(t, "the stack is known as lent", func() bool { return w.a.runners.Wanted("owner").Stack.Lent })
	if strings.Contains(w.h.did(), "delete") {
		t.Errorf("the stack in use is gone:\n%s", w.h.did())
	}
	w.end("tools", 0)
	testwait.Until(t, "the stack is gone with its last user", func() bool { return strings.Contains(w.h.did(), "delete owner") })
}

func TestIdleNodeIsLeftAlone(t *testing.T) {
	w := startAlone(t)
	testwait.Until(t, "it has planned", func() bool { w.a.mu.Lock(); defer w.a.mu.Unlock(); return w.a.set.Self == local.NoClusterNode })
	if st := w.a.fabricLoop.Status(); st.Wanted != 0 {
		t.Error("a fabric is made for nobody")
	}
}

// interruptedFabric calls a function in the middle of a pass, after the agent has read the desired state.
type interruptedFabric struct {
	fakeFabric
	meanwhile func()
}

func (f interruptedFabric) UnderlayMTU() (int, error) {
	f.meanwhile()
	return f.fakeFabric.UnderlayMTU()
}

func TestNamespaceAdoptedDuringAPassStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startAlone(t)
		w.stop()
		w.run("web", restarting(model.RestartNone))
		w.h.sandboxes["stray"] = overlay.Sandbox{}
		p := w.a.parts
		p.fabric = interruptedFabric{fakeFabric{w.h}, func() {
			w.run("adopted", restarting(model.RestartNone))
			w.h.sandboxes["adopted"] = overlay.Sandbox{}
		}}
		var tasks sync.WaitGroup
		t.Cleanup(tasks.Wait)
		newAgent(w.a.cfg, p, nil).planOnce(t.Context(), &tasks, true)
		synctest.Wait()
		if did := w.h.did(); strings.Contains(did, "delete adopted") || !strings.Contains(did, "delete stray") {
			t.Errorf("only the stray namespace must go, but the agent did:\n%s", did)
		}
	})
}

package process

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/timing/boottime"
	"github.com/swarmnet/swarmnet/model"
)

// startTrapping starts the task t1, whose stop signal SIGUSR1 makes it run onSignal.
func startTrapping(t *testing.T, settings model.TaskSpec, lease time.Duration, onSignal string) *Executor {
	t.Helper()
	needNamespaces(t)
	e := newExecutor(t, t.TempDir())
	settings.StopSignal = "SIGUSR1"
	command := []string{"sh", "-c", "trap '" + onSignal + "' USR1; echo runs; while :; do sleep 0.02; done"}
	err := e.Start(t.Context(), executor.Spec{ID: "t1", Command: command, Settings: settings, Lease: lease})
	if err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "the trap", func() bool { out, _ := output(t, e, "t1", 0); return strings.Contains(out, "runs") })
	return e
}

func signalShim(t *testing.T, e *Executor, sig syscall.Signal) {
	t.Helper()
	h, err := e.get("t1")
	if err == nil {
		err = syscall.Kill(h.record().ShimPID, sig)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func fenceAfter(d, grace time.Duration) model.TaskSpec {
	return model.TaskSpec{NodeLoss: model.NodeLossPolicy{FenceAfter: d}, StopGracePeriod: grace}
}

func TestKernelShimStopsWithTheTasksSignal(t *testing.T) {
	e := startTrapping(t, model.TaskSpec{}, 0, "exit 7")
	signalShim(t, e, syscall.SIGTERM)
	if st := waitEnd(t, e, "t1"); st.ExitCode != 7 {
		t.Errorf("%+v", st)
	}
}

func TestKernelTaskEndsThoughItsShimIsStalled(t *testing.T) {
	t.Parallel()
	e := startTrapping(t, model.TaskSpec{}, 0, ":")
	signalShim(t, e, syscall.SIGSTOP)
	_ = e.Stop("t1", "", time.Millisecond) // it gets no answer, unless that is quicker than the signal
	waitEnd(t, e, "t1")
}

func TestKernelTaskEndsThoughItsShimStallsDuringTheStop(t *testing.T) {
	t.Parallel()
	e := startTrapping(t, model.TaskSpec{}, 0, ":")
	if err := e.Stop("t1", "", 2*time.Second); err != nil {
		t.Fatal(err)
	}
	if h, err := e.get("t1"); err == nil {
		_ = syscall.Kill(h.record().ShimPID, syscall.SIGSTOP) // on a slow machine, it has ended
	}
	waitEnd(t, e, "t1")
}

func TestKernelTaskDoesNotStartWithAnExpiredLease(t *testing.T) {
	needNamespaces(t)
	e := newExecutor(t, t.TempDir())
	spec := executor.Spec{ID: "t1", Command: []string{"true"}, Settings: fenceAfter(time.Millisecond, time.Hour)}
	_ = e.Start(t.Context(), spec) // the status has the reason
	if st := waitEnd(t, e, "t1"); !st.Fenced || !st.StartedAt.IsZero() {
		t.Errorf("%+v", st)
	}
}

// A lease is renewed only while it is valid, and the grace period counts from its expiry.
func TestLease(t *testing.T) {
	t.Chdir(t.TempDir())
	const after, grace = time.Hour, 10 * time.Hour
	for name, c := range map[string]struct {
		age    time.Duration // of the lease, when a renewal arrives
		fenced bool
		left   time.Duration // until the next check or the kill
	}{
		"valid":               {after / 2, false, after},
		"expired":             {2 * after, true, grace - after},
		"stalled beyond both": {after + 2*grace, true, -grace},
	} {
		now := boottime.Now()
		s := &shim{stopped: make(chan struct{})}
		s.spec.Lease, s.spec.Confinement.Settings = now-c.age, fenceAfter(after, grace)
		s.renewLease(now)
		next, fenced := s.checkLease()
		if fenced != c.fenced || s.rec.Stopping != fenced || s.rec.Fenced != fenced || next != now+c.left {
			t.Errorf("%s: fenced %t, %v left, %+v", name, fenced, next-now, s.rec)
		}
	}
}

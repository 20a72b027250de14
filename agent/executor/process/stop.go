package process

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// killMargin is the time that a shim has to end after it should have killed its workload.
const killMargin = 5 * time.Second

// ownStop returns the stop signal and the grace period of a workload.
func ownStop(spec model.TaskSpec, rec record) (syscall.Signal, time.Duration) {
	sig, err := parseSignal(cmp.Or(spec.StopSignal, rec.StopSignal))
	if err != nil {
		sig = syscall.SIGTERM // older managers have stored any text, and the task must end nevertheless
	}
	return sig, cmp.Or(spec.StopGracePeriod, model.DefaultStopGracePeriod)
}

// Stop implements executor.Executor. signal is a name such as SIGTERM or TERM, or a number. The default is the
// workload's, the image's, or SIGTERM.
func (e *Executor) Stop(id model.TaskID, signal string, grace time.Duration) error {
	h, err := e.get(id)
	if err != nil {
		return err
	}
	spec := recordedConfinement(h.dir).Settings
	spec.StopSignal = cmp.Or(signal, spec.StopSignal)
	sig, _ := ownStop(spec, h.record())
	return h.stop(sig, grace)
}

// stop tells the shim to stop its workload. A shim that does not answer, or does not act, is killed after grace.
func (h *holding) stop(sig syscall.Signal, grace time.Duration) error {
	err := h.ask(request{Op: "stop", Signal: int(sig), Grace: grace}, writeTimeout)
	_ = h.freezer().Thaw() // it may have ended
	if err == nil {
		// With two timers, a shim that was frozen together with the daemon still gets its margin.
		time.AfterFunc(grace, func() { time.AfterFunc(killMargin, h.killIfStuck) })
	}
	if err == nil || errors.Is(err, errGone) {
		return nil
	}
	time.AfterFunc(later(grace, killMargin), h.killShim)
	return err
}

// StopAll stops the workloads in an executor's directory, each with its own signal and grace period. It returns their
// number when all have ended. A daemon may be running. The holders of adopted sandboxes go on, because the containers
// in those belong to an engine.
func StopAll(ctx context.Context, dir string) (int, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	var g errgroup.Group
	var count atomic.Int64
	for _, entry := range entries {
		g.Go(func() error {
			ran, err := stopAndWait(ctx, filepath.Join(dir, entry.Name()))
			if ran {
				count.Add(1)
			}
			return err
		})
	}
	err = g.Wait()
	return int(count.Load()), err
}

// stopAndWait stops the workload in a task's directory, unless it is stopping already, and waits for its end.
func stopAndWait(ctx context.Context, dir string) (ran bool, err error) {
	var spec shimSpec
	if readJSON(filepath.Join(dir, specFile), &spec) != nil || spec.Hold {
		return false, nil
	}
	conn, err := dial(dir)
	if err != nil {
		return false, nil // its shim has ended
	}
	h := newHolding(model.TaskID(filepath.Base(dir)), dir, conn)
	defer h.letGo()
	if h.hello() != nil {
		return false, nil // its shim has ended, or is left to the end of the host
	}
	go h.follow(func() {})
	if rec := h.record(); !rec.Stopping {
		_ = h.stop(ownStop(spec.Confinement.Settings, rec)) // it ends in any case
	}
	for {
		st, changed := h.watch()
		if st.Phase >= executor.Ended {
			return true, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return true, ctx.Err()
		}
	}
}

package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/conditions"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
)

// A condition is a fault of the host, such as a full disk or a broken container runtime. It makes the node the last
// choice for new tasks.

// probeTimeout limits the wait for a file system.
const probeTimeout = 2 * time.Second

// hostWatch is the state of followConditions.
type hostWatch struct {
	conditions.Watch
	checking atomic.Bool
	writes   hang.Calls[error]
}

// followConditions checks the host for faults in the background, and wakes planLoop if the result has changed.
func (a *Agent) followConditions(ctx context.Context, wg *sync.WaitGroup) {
	w := &a.hostWatch
	if w.checking.Swap(true) {
		return
	}
	wg.Go(func() {
		defer w.checking.Store(false)
		for _, err := range a.runners.Unchecked() { // health checks that could not be run
			w.Suspect(model.CauseOf(err), err.Error(), time.Now())
		}
		before := w.Found()
		w.Look(ctx, hostProbes{a}, time.Now())
		switch after := w.Found(); {
		case slices.Equal(before, after) || ctx.Err() != nil:
			return
		case len(after) == 0:
			a.cfg.Logger.Info("this node has no condition any more")
		default:
			a.cfg.Logger.Warn("this node is the last choice for new tasks", "conditions", fmt.Sprint(after))
		}
		a.wakePlan()
	})
}

// suspectHost probes the host at once if a task has failed, and the node may be at fault.
func (a *Agent) suspectHost(st model.TaskStatus) {
	hasFailed := st.State == model.TaskFailed || st.State == model.TaskRejected
	if st.Cause.OfNode() || (hasFailed && blame.Unexplained(st.Cause)) {
		a.hostWatch.Suspect(st.Cause, st.Err, time.Now())
		a.recheckHost()
	}
}

// logDisk returns the directory that stands for the file system with the logs: the data directory, if it is the same.
// File systems of equal size count as the same.
func (a *Agent) logDisk() string {
	logs := hostProbes{a}.Usage(a.cfg.Workloads.Logs.Dir)
	data := hostProbes{a}.Usage(a.cfg.DataDir)
	if logs.Size == 0 || logs.Size == data.Size {
		return a.cfg.DataDir
	}
	return a.cfg.Workloads.Logs.Dir
}

// noteShortDisk records the disk usage because of which logs are about to be deleted.
func (a *Agent) noteShortDisk(u diskspace.Usage) { a.hostWatch.Shortage(a.logDisk(), u) }

// hostProbes implements conditions.Host and runner.Host.
type hostProbes struct{ a *Agent }

func (h hostProbes) Dirs(ctx context.Context) []conditions.Dir {
	cfg := &h.a.cfg
	dirs := []conditions.Dir{{Path: cfg.DataDir, Use: "its state"}, {Path: cfg.RunDir, Use: "tasks"}}
	if dir := h.a.logDisk(); dir != cfg.DataDir {
		dirs = append(dirs, conditions.Dir{Path: dir, Use: "logs"})
	}
	if dir := cfg.Workloads.Containers.ContentDir(ctx); dir != "" {
		dirs = append(dirs, conditions.Dir{Path: filepath.Dir(dir), Use: "images"})
	}
	return dirs
}

func (h hostProbes) Usage(path string) diskspace.Usage {
	usage, _ := diskspace.Within(probeTimeout, path) // an unknown size is no limit
	return usage
}

func (h hostProbes) CheckRuntime(ctx context.Context) error {
	engine := h.a.cfg.Workloads.Containers
	if engine.Version() == "" {
		return nil // there is no containerd, which the node's description says already
	}
	if err := h.testWrite(h.a.cfg.RunDir); err != nil {
		return blame.Runtime(err)
	}
	return engine.CheckRuntime(ctx)
}

// Answers reports whether the file system of a path responds in time.
func (hostProbes) Answers(path string) bool { return hang.Check(probeTimeout, path) == nil }

// TestRuntime returns a result of CheckRuntime that is at most age old. It finishes a test even if its task no longer
// waits, because the node's condition needs the result.
func (h hostProbes) TestRuntime(ctx context.Context, age time.Duration) error {
	if h.a.cfg.Workloads.Containers.Version() == "" {
		return executor.ErrUnavailable
	}
	err := h.a.hostWatch.TestRuntime(context.WithoutCancel(ctx), h, age)
	if err != nil {
		h.a.recheckHost()
	}
	return err
}

func (h hostProbes) TestDisks() error {
	return errors.Join(h.testWrite(h.a.cfg.DataDir), h.testWrite(h.a.cfg.RunDir))
}

func (h hostProbes) testWrite(dir string) error {
	path := filepath.Join(dir, ".node-test")
	// A timeout is no error, because a slow disk may be merely busy.
	err, _ := h.a.hostWatch.writes.Do(path, probeTimeout, func() error {
		defer os.Remove(path)
		return os.WriteFile(path, []byte{0}, 0o600)
	})
	if errors.Is(err, os.ErrNotExist) { // nothing has needed the directory yet
		return nil
	}
	return err
}

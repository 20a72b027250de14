package agent

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/diskspace"
	"github.com/swarmnet/swarmnet/internal/pulse"
	"github.com/swarmnet/swarmnet/internal/wake"
)

const (
	// The logs are measured if the disk's free space has changed by trimStep bytes, and otherwise after trimRest.
	trimStep = 512 << 10
	trimRest = 5 * time.Minute
	// trimDuty is the ratio of the least pause to the duration of a trim, which grows with the number of logs.
	trimDuty = 500
	// diskWait is the time for which a removal or the agent's end waits for the disk.
	diskWait = time.Second
)

// trimLogs keeps the logs within their budget, until ctx ends.
func (a *Agent) trimLogs(ctx context.Context) error {
	store := a.cfg.Workloads.Logs
	running := func(id swarmnet.TaskID) bool {
		phase := a.parts.executor.Status(id).Phase
		return phase == executor.Starting || phase == executor.Running
	}
	var last diskspace.Usage
	var trimmed time.Time
	var pause time.Duration
	for store.Dir != "" && wake.Sleep(ctx, pulse.In(resyncEvery)) {
		disk, _ := diskspace.Of(store.Dir) // it is missing until a workload starts
		changed := max(disk.Free-last.Free, last.Free-disk.Free) >= trimStep || disk.Crowded() != last.Crowded()
		due := changed && time.Since(trimmed) > pause || time.Since(trimmed) > trimRest
		if !due {
			continue
		}
		trimmed = time.Now()
		if err := store.Trim(running); err != nil {
			a.cfg.Logger.Warn("cannot delete old logs of tasks", "err", err)
		}
		last, _ = diskspace.Of(store.Dir)
		pause = min(trimDuty*time.Since(trimmed), time.Minute)
	}
	return nil
}

// removeLog deletes the log of a workload. On a slow disk, that finishes in the background.
func (a *Agent) removeLog(id swarmnet.TaskID) {
	awaitDisk(func() {
		if err := a.cfg.Workloads.Logs.Remove(id); err != nil {
			a.cfg.Logger.Warn("cannot delete the log of a task", "task", swarmnet.ShortID(id), "err", err)
		}
	})
}

// awaitDisk calls f, and waits for it for at most diskWait.
func awaitDisk(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(diskWait):
	}
}

// hasWorkload reports whether a workload was started since the boot, and has not been removed.
func (a *Agent) hasWorkload(id swarmnet.TaskID) bool {
	return a.parts.executor.Status(id).Phase != executor.Absent
}

// isOwn reports whether id is one of the node's own sandboxes.
func (a *Agent) isOwn(id swarmnet.TaskID) bool {
	return a.cfg.Local != nil && a.cfg.Local.Read().Sandboxes[id].ID != ""
}

// leftLogs returns the tasks of which nothing but a log, and perhaps a record, is left.
func (a *Agent) leftLogs() []swarmnet.TaskID {
	return slices.DeleteFunc(a.cfg.Workloads.Logs.IDs(), func(id swarmnet.TaskID) bool {
		return a.hasWorkload(id) || a.isOwn(id)
	})
}

// removeEnded deletes the logs and records of the cluster's tasks.
func (a *Agent) removeEnded() error {
	err := os.RemoveAll(a.cfg.recordsDir())
	for _, id := range a.cfg.Workloads.Logs.IDs() {
		if !a.isOwn(id) {
			err = cmp.Or(err, a.cfg.Workloads.Logs.Remove(id))
		}
	}
	return err
}

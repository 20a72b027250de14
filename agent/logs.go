package agent

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// The logs are trimmed if the disk's free space has changed by trimFreeSpaceDelta bytes, and otherwise after
	// trimIdleInterval.
	trimFreeSpaceDelta = 512 << 10
	trimIdleInterval   = 5 * time.Minute
	// trimPauseRatio limits the CPU time of trims, which take longer with more logs. The pause after a trim is this
	// many times its duration, up to a minute.
	trimPauseRatio = 500
	// diskWait is the longest time for which callWithDiskTimeout waits.
	diskWait = time.Second
)

// logCleaner deletes the logs of workloads.
type logCleaner struct {
	cfg           *Config
	executor      executor.Executor
	noteShortDisk func(diskspace.Usage) // reports that the disk is short of space
}

// trim keeps the logs within their budget, until ctx ends. Without a directory for logs, it returns at once.
func (k *logCleaner) trim(ctx context.Context) error {
	store := k.cfg.Workloads.Logs
	running := func(id model.TaskID) bool {
		phase := k.executor.Status(id).Phase
		return phase == executor.Starting || phase == executor.Running
	}
	var lastDisk diskspace.Usage
	var trimmedAt time.Time
	var pause time.Duration
	for store.Dir != "" && wake.Sleep(ctx, pulse.In(resyncEvery)) {
		disk, _ := diskspace.Of(store.Dir) // the directory is missing until a workload starts
		freeSpaceDelta := max(disk.Free-lastDisk.Free, lastDisk.Free-disk.Free)
		changed := freeSpaceDelta >= trimFreeSpaceDelta || disk.Short() != lastDisk.Short() // Short: nearly full
		due := (changed && time.Since(trimmedAt) > pause) || time.Since(trimmedAt) > trimIdleInterval
		if !due {
			continue
		}
		if disk.Short() {
			k.noteShortDisk(disk)
		}
		trimmedAt = time.Now()
		if err := store.Trim(running); err != nil {
			k.cfg.Logger.Warn("cannot delete old logs of tasks", "err", err)
		}
		lastDisk, _ = diskspace.Of(store.Dir)
		pause = min(trimPauseRatio*time.Since(trimmedAt), time.Minute)
	}
	return nil
}

// remove deletes the log of a workload. On a slow disk, that finishes in the background.
func (k *logCleaner) remove(id model.TaskID) {
	callWithDiskTimeout(func() {
		if err := k.cfg.Workloads.Logs.Remove(id); err != nil {
			k.cfg.Logger.Warn("cannot delete the log of a task", "task", model.ShortID(id), "err", err)
		}
	})
}

// callWithDiskTimeout calls f, and waits for it for at most diskWait.
func callWithDiskTimeout(f func()) {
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
func (k *logCleaner) hasWorkload(id model.TaskID) bool {
	return k.executor.Status(id).Phase != executor.Absent
}

// isLocalSandbox reports whether id is one of the node's own sandboxes.
func (k *logCleaner) isLocalSandbox(id model.TaskID) bool {
	return k.cfg.Local != nil && k.cfg.Local.Read().Sandboxes[id].ID != ""
}

// leftoverIDs returns the services' tasks that have a log, but no workload any more.
func (k *logCleaner) leftoverIDs() []model.TaskID {
	return slices.DeleteFunc(k.cfg.Workloads.Logs.IDs(), func(id model.TaskID) bool {
		return k.hasWorkload(id) || k.isLocalSandbox(id)
	})
}

// removeClusterTasks deletes the logs of all the cluster's tasks, and the records of their last status. It is called
// when the node leaves the cluster.
func (k *logCleaner) removeClusterTasks() error {
	err := os.RemoveAll(k.cfg.taskRecordsDir())
	for _, id := range k.cfg.Workloads.Logs.IDs() {
		if !k.isLocalSandbox(id) {
			err = cmp.Or(err, k.cfg.Workloads.Logs.Remove(id))
		}
	}
	return err
}

package runner

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
)

// A start can hang on a file system of the host, such as a dead NFS mount, or on the runtime. It must then not keep its
// start slot, one of the few places for parallel starts. Nor may it block its runner, because the node's
// acknowledgements wait for all runners.

const (
	// pathTimeout is the time after which a task is rejected if the file system of one of its paths has not answered.
	pathTimeout = 30 * time.Second
	// pathInlineTimeout is the time for which the runner's goroutine waits for the paths. Then the check continues in
	// the background.
	pathInlineTimeout = 200 * time.Millisecond
	// startSlotTimeout is the longest time for which a start holds a start slot. A slower one continues without.
	startSlotTimeout = 5 * time.Second
)

// pathCheck tests whether the file systems under a task's host paths answer. It is valid for one run of the task.
type pathCheck struct {
	run  uint64
	done chan struct{}
	err  error
}

// awaitHostPaths holds back a start until the file systems of the task's host paths have answered. So a hung mount
// blocks one thread of the daemon, instead of a shim and a runc for each attempt.
func (r *runner) awaitHostPaths(spec model.TaskSpec, out task.Output) task.Output {
	if out.Action != task.Start {
		return out
	}
	if r.pathCheck == nil || r.pathCheck.run != r.currentRun {
		r.pathCheck = r.checkHostPaths(r.hostPathsOf(spec))
	}
	select {
	case <-r.pathCheck.done:
	default:
		st := model.TaskStatus{State: model.TaskPreparing, Message: "waiting for a file system to answer"}
		return task.Output{Status: st, Sandbox: true}
	}
	if r.pathCheck.err != nil {
		return rejected(r.pathCheck.err)
	}
	return out
}

// checkHostPaths starts a check of the paths, and waits briefly for it. A slower check wakes the runner when it ends.
func (r *runner) checkHostPaths(paths []string) *pathCheck {
	check := &pathCheck{run: r.currentRun, done: make(chan struct{})}
	go func() {
		check.err = hang.Check(pathTimeout, paths...)
		close(check.done)
	}()
	select {
	case <-check.done:
	case <-time.After(pathInlineTimeout):
		go func() {
			<-check.done
			r.wakeUp()
		}()
	}
	return check
}

// hostPathsOf returns the file paths of the host that the start of a task uses. A task without a Container is a host
// program: its mount targets, directory and program are paths of the host, too.
func (r *runner) hostPathsOf(spec model.TaskSpec) (paths []string) {
	store, hasVolumes := r.cfg.Images.(volumeMounter)
	for _, m := range spec.Mounts {
		switch {
		case m.Type == model.MountBind:
			paths = append(paths, m.Source)
		case m.Type == model.MountVolume && hasVolumes && spec.Container != nil:
			paths = append(paths, store.VolumePath(m.Source))
		}
		if spec.Container == nil {
			paths = append(paths, m.Target)
		}
	}
	if spec.Container == nil {
		paths = append(paths, spec.Dir)
		paths = append(paths, spec.Command[:min(1, len(spec.Command))]...)
	} else {
		for _, d := range spec.Container.Devices {
			paths = append(paths, d.Source)
		}
	}
	return slices.DeleteFunc(paths, func(path string) bool { return !filepath.IsAbs(path) })
}

// launch starts the workload. If that takes longer than startSlotTimeout, it calls releaseSlot, and returns as soon as
// the executor lists the workload as starting. finishSlowStart then collects the result. releaseSlot must tolerate
// repeated calls.
func (r *runner) launch(ctx context.Context, spec executor.Spec, releaseSlot func()) error {
	result := make(chan error, 1)
	go func() { result <- r.cfg.Executor.Start(ctx, spec) }()
	for {
		select {
		case err := <-result:
			return err
		case <-time.After(startSlotTimeout):
		}
		releaseSlot()
		if r.cfg.Executor.Status(r.id).Phase == executor.Starting {
			r.starts.slow = result
			return nil
		}
		// Keep waiting, because without a listed workload the next step would start the task again.
	}
}

// finishSlowStart waits for the Start call that launch has left behind, once the workload is no longer starting. So
// that call has cleaned up before the next run can begin.
func (r *runner) finishSlowStart(workload executor.Status) {
	if r.starts.slow != nil && workload.Phase != executor.Starting {
		<-r.starts.slow
		r.starts.slow = nil
	}
}

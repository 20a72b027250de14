package runner

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/model"
)

// A writer is a task with a writable volume or bind mount. Two writers of the same files conflict if a volume is
// exclusive, or if both are PostgreSQL servers with one data directory, which they would corrupt. The second writer
// then waits for the first to end. Package writers has the rules.

// writerInterval is the interval at which a second writer checks whether the first has ended.
const writerInterval = 250 * time.Millisecond

// storageInspector is an optional interface of Config.Images, the container engine.
type storageInspector interface {
	PostgresDir(ctx context.Context, id model.TaskID, spec model.TaskSpec) (string, error)
	VolumeOptions(name string) (model.VolumeOptions, error)
}

// writesOf returns the writable mounts of a task. It marks none as PostgreSQL's, so it needs no image.
func writesOf(spec model.TaskSpec) []writers.Write {
	const noPostgresDir = ""
	return writers.Of(spec, noPostgresDir)
}

// admitWriter returns startDecision, unless the task's writable mounts conflict with those of another workload. An
// admitted task counts as a writer until the caller clears r.writerAdmitted, so that only one of two simultaneous
// starts passes.
func (r *runner) admitWriter(ctx context.Context, t model.Task, startDecision task.Output) task.Output {
	if writesOf(t.Spec) == nil {
		return startDecision
	}
	// The first search runs without the lock, because it reads the images and should not delay other starts.
	conflict, err := r.findWriteConflict(ctx, t)
	if conflict == nil && err == nil {
		r.runners.writerAdmission.Lock()
		conflict, err = r.findWriteConflict(ctx, t)
		r.writerAdmitted.Store(conflict == nil && err == nil)
		r.runners.writerAdmission.Unlock()
	}
	if r.writerAdmitted.Load() {
		return startDecision
	}
	// There is either an error or a conflict, and the task is rejected or waits. An error rejects it, unless its cause
	// is transient (CausePassing). A conflict rejects only a standalone container, whose command would hang.
	refused := ctx.Err() == nil && model.CauseOf(err).Code != model.CausePassing
	if conflict != nil {
		err = conflict.Err()
		refused = conflict.Refuses()
	}
	if refused {
		return rejected(err)
	}
	r.stepAgainIn(writerInterval)
	st := model.TaskStatus{State: model.TaskPreparing, Message: err.Error(), Cause: model.CauseOf(err)}
	return task.Output{Status: st, Sandbox: true} // no action, and the sandbox stays
}

// noteSuccession records that a task is ready to replace one that runs here. It then goes before other waiting tasks,
// so that an update does not hand the volume to a second writer.
func (r *runner) noteSuccession(t model.Task, out task.Output) {
	// CausePrepared means that it is ready, and only waits for the managers' order to start.
	ready := out.Action == task.Start || out.Status.Cause.Code == model.CausePrepared
	if !ready || t.Standalone() || !t.Spec.HasData() {
		return
	}
	for _, id := range r.cfg.Executor.List() {
		o := r.runners.Wanted(id)
		if o.Service == t.Service && o.Slot == t.Slot && r.cfg.Executor.Status(id).Phase == executor.Running {
			r.isSuccessor.Store(true)
		}
	}
}

// findWriteConflict compares a task with the node's other workloads. It reads images only if their mounts overlap.
func (r *runner) findWriteConflict(ctx context.Context, t model.Task) (*writers.Conflict, error) {
	if r.runners.isWriterHeld(t) { // one of its volumes is being exported
		return nil, errWriterHeld
	}
	t.Spec = r.withVolumeOptions(t.Spec)
	rivals, unknown := r.overlappingWriters(writesOf(t.Spec))
	if rivals == nil && !unknown {
		return nil, nil
	}
	dir, err := r.postgresDir(ctx, t)
	if err != nil {
		return nil, err
	}
	next := writers.Writer{Task: t, Writes: writers.Of(t.Spec, dir)}
	// A Strict write is exclusive or PostgreSQL's, so it may conflict with the unknown workload.
	if unknown && slices.ContainsFunc(next.Writes, writers.Write.Strict) {
		return nil, model.CausePassing.Errorf("waiting for an earlier task to end")
	}
	// If this task is a PostgreSQL server, the data directories of its rivals matter, too.
	for i, rival := range rivals {
		if other := r.runners.get(rival.ID); other != nil && dir != "" {
			theirs, err := other.postgresDir(ctx, rival.Task)
			if err != nil {
				return nil, err
			}
			rivals[i].Writes = writers.Of(rival.Spec, theirs)
		}
	}
	return writers.Check(next, rivals), nil
}

// overlappingWriters returns the tasks whose writes overlap with ownWrites, and that run or are about to. unknown is
// set if there is a workload whose spec a restarted daemon does not have yet.
func (r *runner) overlappingWriters(ownWrites []writers.Write) (found []writers.Writer, unknown bool) {
	ids := slices.Concat(r.cfg.Executor.List(), r.runners.IDs())
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		other := r.runners.get(id)
		phase := r.cfg.Executor.Status(id).Phase
		runs := r.runners.MayWrite(id)
		// A successor (see noteSuccession) reserves its volumes before it starts, but not against another successor.
		reserves := other != nil && other.isSuccessor.Load() && !r.isSuccessor.Load() &&
			phase == executor.Absent && r.runners.Wanted(id).Wanted() // it has not started, and still should
		if id == r.id || (!runs && !reserves) {
			continue
		}
		t := r.runners.Wanted(id).Task
		unknown = unknown || t.ID == "" // the zero Task: no runner has its spec
		t.Spec = r.withVolumeOptions(t.Spec)
		if writes := writesOf(t.Spec); writers.Overlap(ownWrites, writes) {
			found = append(found, writers.Writer{Task: t, Writes: writes})
		}
	}
	return found, unknown
}

// postgresDir returns the data directory of the task's PostgreSQL server, or "". Any goroutine may call it.
func (r *runner) postgresDir(ctx context.Context, t model.Task) (string, error) {
	if known := r.cachedPostgresDir.Load(); known != nil {
		return *known, nil
	}
	images, ok := r.cfg.Images.(storageInspector)
	if !ok || t.Spec.Container == nil {
		return writers.Presumed(t.Spec).PostgresDir(), nil // as far as the spec tells, without an image
	}
	dir, err := images.PostgresDir(ctx, t.ID, t.Spec)
	if err != nil {
		return "", fmt.Errorf("read the image of %s: %w", t.ShortName(), err)
	}
	r.cachedPostgresDir.Store(&dir)
	return dir, nil
}

// withVolumeOptions completes the mounts with the labels and devices that their volumes were created with. A mount's
// own labels take precedence, and so do its other options if it names a device.
func (r *runner) withVolumeOptions(spec model.TaskSpec) model.TaskSpec {
	volumes, ok := r.cfg.Images.(storageInspector)
	if !ok {
		return spec
	}
	spec.Mounts = slices.Clone(spec.Mounts)
	for i, m := range spec.Mounts {
		if m.Type != model.MountVolume || m.Unnamed() {
			continue
		}
		stored, _ := volumes.VolumeOptions(m.Source) // if they are damaged, the mount reports that later
		options := *cmp.Or(m.Volume, &stored)
		labels := map[string]string{}
		maps.Copy(labels, stored.Labels)
		maps.Copy(labels, options.Labels)
		if options.Device == "" {
			options = stored
		}
		options.Labels = labels
		spec.Mounts[i].Volume = &options
	}
	return spec
}

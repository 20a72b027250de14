package runner

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/storage/writers"
)

// writerInterval is the interval at which a second writer checks whether the first has ended.
const writerInterval = 250 * time.Millisecond

// inspector is implemented by an Images that can look into images and volumes.
type inspector interface {
	PostgresDir(ctx context.Context, id swarmnet.TaskID, spec swarmnet.TaskSpec) (string, error)
	VolumeOptions(name string) (swarmnet.VolumeOptions, error)
}

// admit returns start, unless another workload excludes the task from its files. An admitted task counts as a writer
// until the caller clears r.admitted, so that only one of two simultaneous starts passes.
func (r *runner) admit(ctx context.Context, t swarmnet.Task, start task.Output) task.Output {
	if writers.Of(t.Spec, "") == nil {
		return start
	}
	conflict, err := r.conflict(ctx, t) // reads the images, which should not delay other starts
	if conflict == nil && err == nil {
		r.all.admission.Lock()
		conflict, err = r.conflict(ctx, t)
		r.admitted.Store(conflict == nil && err == nil)
		r.all.admission.Unlock()
	}
	if r.admitted.Load() {
		return start
	}
	refused := ctx.Err() == nil && swarmnet.CauseOf(err).Code != swarmnet.CausePassing
	if conflict != nil {
		err = conflict.Err()
		refused = conflict.Refuses()
	}
	if refused {
		return rejected(err)
	}
	if r.recheck != nil {
		r.recheck.Stop()
	}
	r.recheck = time.AfterFunc(writerInterval, r.poke)
	st := swarmnet.TaskStatus{State: swarmnet.TaskPreparing, Message: err.Error(), Cause: swarmnet.CauseOf(err)}
	return task.Output{Status: st, Sandbox: true}
}

// noteSuccession records that a task is ready to replace one that runs here. It then goes before other waiting tasks,
// so that an update does not hand the volume to a second writer.
func (r *runner) noteSuccession(t swarmnet.Task, out task.Output) {
	ready := out.Action == task.Start || out.Status.Cause.Code == swarmnet.CausePrepared
	if !ready || t.Standalone() || !t.Spec.HasData() {
		return
	}
	for _, id := range r.cfg.Executor.List() {
		o := r.all.Wanted(id)
		if o.Service == t.Service && o.Slot == t.Slot && r.cfg.Executor.Status(id).Phase == executor.Running {
			r.succeeds.Store(true)
		}
	}
}

// conflict compares a task with the node's other workloads. It reads images only if their mounts overlap.
func (r *runner) conflict(ctx context.Context, t swarmnet.Task) (*writers.Conflict, error) {
	if r.all.isHeld(t) {
		return nil, errHeld
	}
	t.Spec = r.withVolumeOptions(t.Spec)
	rivals, unknown := r.rivals(writers.Of(t.Spec, ""))
	if rivals == nil && !unknown {
		return nil, nil
	}
	dir, err := r.postgresDir(ctx, t)
	if err != nil {
		return nil, err
	}
	next := writers.Writer{Task: t, Writes: writers.Of(t.Spec, dir)}
	if unknown && slices.ContainsFunc(next.Writes, writers.Write.Strict) {
		return nil, swarmnet.CausePassing.Errorf("waiting for an earlier task to end")
	}
	for i, rival := range rivals {
		if other := r.all.get(rival.ID); other != nil && dir != "" {
			theirs, err := other.postgresDir(ctx, rival.Task)
			if err != nil {
				return nil, err
			}
			rivals[i].Writes = writers.Of(rival.Spec, theirs)
		}
	}
	return writers.Check(next, rivals), nil
}

// rivals returns the tasks that overlap with some writes, and run or are about to. unknown is set if there is a
// workload whose spec a restarted daemon does not have yet.
func (r *runner) rivals(own []writers.Write) (found []writers.Writer, unknown bool) {
	ids := slices.Concat(r.cfg.Executor.List(), r.all.IDs())
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		other := r.all.get(id)
		phase := r.cfg.Executor.Status(id).Phase
		runs := r.all.MayWrite(id)
		reserves := other != nil && other.succeeds.Load() && !r.succeeds.Load() &&
			phase == executor.Absent && r.all.Wanted(id).Wanted()
		if id == r.id || (!runs && !reserves) {
			continue
		}
		t := r.all.Wanted(id).Task
		unknown = unknown || t.ID == ""
		t.Spec = r.withVolumeOptions(t.Spec)
		if writes := writers.Of(t.Spec, ""); writers.Overlap(own, writes) {
			found = append(found, writers.Writer{Task: t, Writes: writes})
		}
	}
	return found, unknown
}

// postgresDir returns the data directory of the task's PostgreSQL server, or "". Any goroutine may call it.
func (r *runner) postgresDir(ctx context.Context, t swarmnet.Task) (string, error) {
	if known := r.postgres.Load(); known != nil {
		return *known, nil
	}
	images, ok := r.cfg.Images.(inspector)
	if !ok || t.Spec.Container == nil {
		return writers.Presumed(t.Spec).PostgresDir(), nil
	}
	dir, err := images.PostgresDir(ctx, t.ID, t.Spec)
	if err != nil {
		return "", fmt.Errorf("read the image of %s: %w", t.ShortName(), err)
	}
	r.postgres.Store(&dir)
	return dir, nil
}

// withVolumeOptions completes the mounts with the labels and devices that their volumes were created with.
func (r *runner) withVolumeOptions(spec swarmnet.TaskSpec) swarmnet.TaskSpec {
	volumes, ok := r.cfg.Images.(inspector)
	if !ok {
		return spec
	}
	spec.Mounts = slices.Clone(spec.Mounts)
	for i, m := range spec.Mounts {
		if m.Type != swarmnet.MountVolume || m.Unnamed() {
			continue
		}
		stored, _ := volumes.VolumeOptions(m.Source) // the mount reports damaged options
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

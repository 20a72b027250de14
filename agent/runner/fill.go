package runner

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// A service's anonymous volumes get the files of its image. That reads and copies whole trees, so it runs in the
// background, in two parts: a check while the task's predecessor still serves, and the filling just before the start.

// Filler prepares the anonymous volumes of a service's task.
type Filler interface {
	// Check returns an error if Fill would refuse.
	Check(ctx context.Context, t model.Task) error
	// Fill calls awaitUnused before it changes the files of a volume, and leaves them if that reports false.
	Fill(ctx context.Context, t model.Task, awaitUnused func(model.Mount) bool) error
	// Adopt is for a running task, whose volumes an earlier release may have filled.
	Adopt(ctx context.Context, t model.Task)
}

// volumeFill is the preparation of a task's volumes. It ends with the task's imageFetch.
type volumeFill struct {
	begin chan struct{}
	begun bool
	// obstacle is the decision that replaces the start. It is nil once the volumes are ready.
	obstacle atomic.Pointer[task.Output]
	refusal  atomic.Pointer[error] // of the check
}

// fillsVolumes is false for a job of `service run`, which borrows the volumes of a service as they are.
func (r *runner) fillsVolumes(t model.Task) bool {
	return r.cfg.Filler != nil && !t.Standalone() && t.Spec.Container != nil && t.Spec.RunOf == nil &&
		slices.ContainsFunc(t.Spec.Mounts, model.Mount.Anonymous)
}

func newVolumeFill() *volumeFill {
	f := &volumeFill{begin: make(chan struct{})}
	f.obstacle.Store(new(preparing("preparing its volumes", model.Cause{})))
	return f
}

func preparing(message string, why model.Cause) task.Output {
	st := model.TaskStatus{State: model.TaskPreparing, Message: message, Cause: why}
	return task.Output{Status: st, Sandbox: true} // no action, and the sandbox stays
}

// awaitFilling returns out, unless the task's volumes refuse its image, or are not ready for its start.
func (r *runner) awaitFilling(out task.Output) task.Output {
	if r.fetch == nil || r.fetch.volumes == nil || out.Status.State.Terminal() {
		return out
	}
	f := r.fetch.volumes
	if err := f.refusal.Load(); err != nil {
		return rejected(*err)
	}
	if out.Action != task.Start {
		return out
	}
	if !f.begun {
		f.begun = true
		close(f.begin)
	}
	if obstacle := f.obstacle.Load(); obstacle != nil {
		return *obstacle
	}
	return out
}

// fillVolumes checks the volumes of a task whose image has arrived, calls checked, and fills them when the task may
// start.
func (r *runner) fillVolumes(ctx context.Context, f *volumeFill, t model.Task, checked func()) {
	if err := r.cfg.Filler.Check(ctx, t); err != nil {
		f.refusal.Store(&err)
	}
	checked()
	select {
	case <-ctx.Done():
		return
	case <-f.begin:
	}
	err := r.cfg.Filler.Fill(ctx, t, func(m model.Mount) bool { return r.awaitUnused(ctx, f, m) })
	switch {
	case ctx.Err() != nil:
		return
	case err != nil:
		f.obstacle.Store(new(rejected(err)))
	default:
		f.obstacle.Store(nil)
	}
	r.wakeUp()
}

// awaitUnused reports true once no other workload has mounted a volume. If that is a task of the same slot, as in a
// start-first update, the cause makes the managers stop it. Scratch space is not worth that.
func (r *runner) awaitUnused(ctx context.Context, f *volumeFill, m model.Mount) bool {
	for {
		user, found := r.otherUser(m.Source)
		if !found || m.Scratch() {
			return !found
		}
		why := model.CauseSecondWriter.Of(user.ShortName())
		why.Advice = "stop " + user.ShortName()
		err := why.Errorf("waiting for %s to end, because %s gets the files of the new image",
			user.ShortName(), volumename.Of(m))
		f.obstacle.Store(new(preparing(err.Error(), why)))
		r.wakeUp()
		if !wake.Sleep(ctx, writerInterval) {
			return false
		}
	}
}

func (r *runner) otherUser(volume string) (model.Task, bool) {
	isVolume := func(u model.VolumeUse) bool { return u.Name == volume }
	for _, id := range r.runners.IDs() {
		t := r.runners.Wanted(id).Task
		if id != r.id && slices.ContainsFunc(t.Spec.LocalVolumes(), isVolume) && r.runners.MayWrite(id) {
			return t, true
		}
	}
	return model.Task{}, false
}

// adoptVolumes calls Filler.Adopt once for a running task.
func (r *runner) adoptVolumes(ctx context.Context, t model.Task, workload executor.Status) {
	if r.volumesAdopted || workload.Phase != executor.Running {
		return
	}
	r.volumesAdopted = true
	if r.fillsVolumes(t) {
		go r.cfg.Filler.Adopt(ctx, t)
	}
}

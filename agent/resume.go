package agent

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/resume"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// resumeAfter is the time that managers have to answer after a boot. Only they know what has changed meanwhile.
	resumeAfter          = 10 * time.Second
	awaitsManagerMessage = "waiting for a manager"
)

// resumer starts tasks from the assignments on disk after a boot, if no manager answers. Until that is safe, each such
// task has a hold, which keeps its runner from starting it. The tasks keep their ids, so the managers find them
// running.
//
// Once a manager has answered, assignTasks ignores all holds.
type resumer struct {
	cfg       *Config
	session   *session.Session
	holdEnded func() // is called when a hold has ended

	// set is the one from disk. The status of each held task is reset to Assigned in it, so that the task starts anew
	// instead of counting as failed.
	set     model.AssignmentSet
	reports map[string]model.VolumeReport // by volume: its last report before the boot

	holds   sync.Map    // by id, for each task that load has held: why it must not start, or "" once it may
	refused atomic.Bool // the managers have removed this node, or know another machine with its identity
}

// holdReason returns the reason why a task must not start, or "". The bool reports whether load has held the task, even
// if that hold has ended.
func (r *resumer) holdReason(id model.TaskID) (string, bool) {
	value, _ := r.holds.Load(id)
	why, ok := value.(string)
	return why, ok
}

// load reads the set from disk, and holds two kinds of services' tasks that have no workload:
//
//   - A task that was running, if resume.Allowed lets the node restart it by itself. Otherwise it counts as failed.
//   - A pending task, which was not running yet, if it has data. Without a hold, it would start before a manager or
//     checkSafeToStart has approved. Other pending tasks do so.
func (r *resumer) load(workloads executor.Executor, volumes *Volumes) {
	set := r.session.Read().Set
	if before, err := session.Load(r.cfg.shutdownFile(), r.cfg.DataKey); err == nil {
		// Put back the tasks that the managers have withdrawn for the host's shutdown: see saveBeforeShutdown.
		set = resume.WithStopped(set, before)
	}
	set.Tasks = maps.Clone(set.Tasks)
	r.set, r.reports = set, map[string]model.VolumeReport{}
	for id, t := range set.Tasks {
		pending := !t.Standalone() && t.Wanted() && t.Status.State < model.TaskRunning
		pendingWithData := pending && t.Spec.HasData()
		runningAndResumable := !pending && resume.Allowed(set, t)
		mustHold := pendingWithData || runningAndResumable
		if !mustHold || workloads.Status(id).Phase != executor.Absent {
			continue
		}
		t.Status = model.TaskStatus{State: model.TaskAssigned}
		set.Tasks[id] = t
		r.holds.Store(id, awaitsManagerMessage)
		for _, v := range t.Spec.LocalVolumes() {
			if volumes.inventory != nil {
				r.reports[v.Name] = volumes.inventory.Entry(v.Name).VolumeReport
			}
		}
	}
}

// releaseHoldsInBackground starts a goroutine for each held task of either kind that the node may start by itself.
// The others stay held until a manager answers. Agent.Run does not wait for these goroutines, because a file system may
// hang.
func (r *resumer) releaseHoldsInBackground(ctx context.Context) {
	for id, t := range r.set.Tasks {
		if _, wasHeld := r.holdReason(id); wasHeld && resume.Allowed(r.set, t) {
			go r.releaseWhenSafe(ctx, t)
		}
	}
}

// releaseWhenSafe ends the hold of a task as soon as that is safe, unless a manager answers first.
func (r *resumer) releaseWhenSafe(ctx context.Context, t model.Task) {
	for wake.Sleep(ctx, resumeAfter) && !r.session.Read().Live {
		if err := r.checkSafeToStart(t); err != nil {
			r.holds.Store(t.ID, awaitsManagerMessage+": "+err.Error())
			continue
		}
		r.cfg.Logger.Info("no manager answers: resuming a task from the last assignments", "task", t.Name())
		r.holds.Store(t.ID, "")
		r.holdEnded()
		return
	}
}

// checkSafeToStart returns the reason why this machine must not resume a task now.
func (r *resumer) checkSafeToStart(t model.Task) error {
	engine := r.cfg.Workloads.Containers
	machine := model.Machine{Hostname: r.cfg.Hostname, Addr: r.cfg.VTEP}
	switch {
	case r.refused.Load():
		return errors.New("the managers refuse this node")
	case !r.set.Nodes[r.set.Self].Description.Machine().Resembles(machine):
		return errors.New("this host may be a clone")
	case t.Spec.Container != nil && engine.Version() == "":
		// The start would fail, and without a manager nobody replaces the task.
		return errors.New("containerd does not answer")
	}
	return resume.CheckStorage(t, engine, r.reports)
}

// onRemoved is called when the managers refuse this node. No task is resumed afterwards.
func (r *resumer) onRemoved(by string) {
	r.refused.Store(true)
	if r.cfg.OnRemoved != nil {
		r.cfg.OnRemoved(by)
	}
}

// saveBeforeShutdown saves the assignments before a shutdown is announced, because the managers then withdraw the
// tasks. If they know of the shutdown already, the earlier file stays.
func (r *resumer) saveBeforeShutdown() {
	if current := r.session.Read(); current.Live && !resume.Announced(current.Set) {
		if err := session.Save(r.cfg.shutdownFile(), r.cfg.DataKey, current.Set); err != nil {
			r.cfg.Logger.Warn("cannot save the tasks: after the next boot, they wait for a manager", "err", err)
		}
	}
}

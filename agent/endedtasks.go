package agent

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/tasklog"
	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// historyEvery is the interval at which a node with ended tasks asks whether the managers still have them. It is
	// also the least time that a follower of events has to ask for their output.
	historyEvery = 3 * resyncEvery
	// historyIdleInterval replaces historyEvery while the number of tasks stays the same, because each request needs a
	// connection.
	historyIdleInterval = time.Minute
)

func (a *Agent) emitEvents(events ...local.Event) {
	if a.cfg.Local != nil {
		a.cfg.Local.Tell(events...)
	}
}

// recordObservation updates the record of a service's task in the task log, each time that its runner has observed it.
func (a *Agent) recordObservation(t model.Task, w executor.Status) {
	a.taskLog.Observe(tasklog.Record{
		Sandbox: asSandbox(model.AssignmentSet{}, t, w), HealthLog: a.runners.HealthLog(t.ID),
		Deleted: t.Desired == model.DesireRemove,
	})
}

// pruneTaskHistory deletes the records and logs of ended tasks that the managers have deleted, until ctx ends. Each
// round asks about the tasks that the previous one has found, so their output stays until then.
func (a *Agent) pruneTaskHistory(ctx context.Context) error {
	var ended []string
	var askedAt time.Time
	var askedCounts [2]int // the numbers of ended tasks and of all tasks at askedAt
	for wake.Sleep(ctx, pulse.In(historyEvery)) {
		counts := [2]int{len(ended), len(a.taskLog.All())}
		requestDue := counts != askedCounts || time.Since(askedAt) > historyIdleInterval
		if len(ended) > 0 && hasManager(a.session) && requestDue {
			askedAt, askedCounts = time.Now(), counts
			deleted, _ := a.session.DeletedTasks(ctx, ended) // after an error, a later round asks again
			for _, id := range deleted {
				if slices.Contains(ended, id) && a.taskLog.Forget(model.TaskID(id)) {
					a.logs.remove(model.TaskID(id))
				}
			}
		}
		ended = nil
		for _, r := range a.taskLog.All() {
			if r.Retired { // only its record and its output are left
				ended = append(ended, string(r.ID))
			}
		}
		for _, id := range a.logs.leftoverIDs() {
			if _, recorded := a.taskLog.Get(id); !recorded {
				ended = append(ended, string(id))
			}
		}
	}
	return nil
}

// TasksWithEnded returns Tasks, and those that are no longer assigned but still in the history of their services.
func (a *Agent) TasksWithEnded() (assigned, ended []model.Sandbox) {
	return a.tasksWithEnded(everyTask)
}

// FindTasks returns the tasks of TasksWithEnded that ref means. It reads no other workload. The name of a task that is
// no longer assigned must be whole, so that web.1 means the present one.
func (a *Agent) FindTasks(ref string) []model.Sandbox {
	assigned, ended := a.tasksWithEnded(func(id model.TaskID, name string) bool {
		return refs.MeansID(ref, id) || refs.MeansTask(ref, name)
	})
	return refs.Workloads(ref, slices.Concat(assigned, ended), func(t model.Sandbox) refs.Workload {
		isAssigned := slices.ContainsFunc(assigned, func(o model.Sandbox) bool { return o.ID == t.ID })
		return refs.Workload{ID: t.ID, Name: t.Spec.Name, NamedInPart: isAssigned}
	})
}

func (a *Agent) tasksWithEnded(wanted func(id model.TaskID, name string) bool) (assigned, ended []model.Sandbox) {
	assigned = a.assignedTasks(wanted)
	listed := map[model.TaskID]bool{}
	for _, t := range assigned {
		listed[t.ID] = true
	}
	ended = a.taskLog.Sandboxes(func(id model.TaskID, name string) bool {
		return !listed[id] && wanted(id, name)
	})
	return assigned, ended
}

// ForgetTask removes the record of an ended task. It returns false if the managers still assign the task after a while.
func (a *Agent) ForgetTask(ctx context.Context, id model.TaskID) (gone bool) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	poll(ctx, func() bool {
		gone = a.taskLog.Forget(id)
		return gone
	})
	return gone
}

// StopTask stops the workload of a task, and waits for its end. An empty signal and a negative grace select those of
// the task.
func (a *Agent) StopTask(ctx context.Context, t model.Sandbox, signal string, grace time.Duration) error {
	if grace < 0 {
		grace = cmp.Or(t.Spec.Task.StopGracePeriod, model.DefaultStopGracePeriod)
	}
	if err := a.parts.executor.Stop(t.ID, signal, grace); err != nil {
		return err
	}
	poll(ctx, func() bool { return a.parts.executor.Status(t.ID).Phase != executor.Running })
	return ctx.Err()
}

// HealthLog returns the last health checks of a task or sandbox, the oldest first.
func (a *Agent) HealthLog(id model.TaskID) []executor.ProbeResult {
	if log := a.runners.HealthLog(id); len(log) > 0 {
		return log
	}
	r, _ := a.taskLog.Get(id)
	return r.HealthLog
}

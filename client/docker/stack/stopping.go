package stack

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
)

// liveTasks returns the tasks of a stack that have not ended, also those of services that are being removed. It notes
// the nodes that cannot be told to stop theirs.
func liveTasks(ctx context.Context, c ops.Client, stack string, note func(string)) ([]model.Task, error) {
	tasks, err := c.Tasks(ctx, ops.TaskSource{Label: Label(stack)})
	if err != nil {
		return nil, err
	}
	tasks = only(tasks, func(t model.Task) bool { return !t.Standalone() })
	down, err := downNodes(ctx, c)
	for _, id := range slices.Sorted(maps.Keys(down)) {
		mayRunThere := func(t model.Task) bool {
			return t.Node == id && (!t.Status.State.Terminal() || t.Status.State == model.TaskOrphaned)
		}
		if slices.ContainsFunc(tasks, mayRunThere) {
			note("node " + down[id] + " is down: if tasks still run there, they stop when it returns")
		}
	}
	return only(tasks, func(t model.Task) bool { return !t.Status.State.Terminal() }), err
}

// noteDownNodes repeats the notes of liveTasks until ctx ends, because a node may fail during a long grace period.
func noteDownNodes(ctx context.Context, c ops.Client, stack string, note func(string)) {
	for wake.Sleep(ctx, quietStop) {
		_, _ = liveTasks(ctx, c, stack, note) // the wait itself reports a lasting error
	}
}

// eachOnce returns a function that passes each text to note only the first time. It is not for concurrent use.
func eachOnce(note func(string)) func(string) {
	noted := map[string]bool{}
	return func(text string) {
		if !noted[text] {
			noted[text] = true
			note(text)
		}
	}
}

// downNodes returns the names of the nodes that are down.
func downNodes(ctx context.Context, c ops.Client) (map[model.NodeID]string, error) {
	nodes, err := c.Nodes(ctx)
	down := map[model.NodeID]string{}
	for _, n := range nodes {
		if n.Status.State == model.NodeDown {
			down[n.ID] = n.Name()
		}
	}
	return down, err
}

// awaitStopped waits until the tasks of removed services have ended, and those that an earlier removal is stopping.
func (o objects) awaitStopped(ctx context.Context, c ops.Client, live []model.Task, note func(string)) error {
	services := map[model.ServiceID]bool{}
	for _, s := range o.services {
		services[s.ID] = true
	}
	for _, t := range live {
		if t.Desired > model.DesireRunning {
			services[t.Service] = true
		}
	}
	began := time.Now()
	return parallel.Each(slices.Sorted(maps.Keys(services)), func(id model.ServiceID) error {
		return awaitNoTask(ctx, c, id, began, note)
	})
}

func awaitNoTask(ctx context.Context, c ops.Client, id model.ServiceID, began time.Time, note func(string)) error {
	noted := false
	for {
		tasks, err := c.PollTasks(ctx, ops.TaskSource{Service: string(id)})
		tasks = only(tasks, func(t model.Task) bool { return !t.Status.State.Terminal() })
		if err != nil || len(tasks) == 0 {
			return unlessGone(err)
		}
		if areOverdue(c, tasks, began) {
			return overdue(ctx, c, tasks)
		}
		slow := slices.IndexFunc(tasks, hasLongGrace)
		if !noted && slow >= 0 && time.Since(began) > quietStop {
			noted = true
			t := tasks[slow]
			note(fmt.Sprintf("waiting for %s to stop: its grace period is %s", t.ServiceName, t.Spec.StopGracePeriod))
		}
		if !wake.Sleep(ctx, pollPeriod) {
			return ctx.Err()
		}
	}
}

// areOverdue reports whether all tasks have had their time to stop, and the client's limit beyond that.
func areOverdue(c ops.Client, tasks []model.Task, began time.Time) bool {
	return !slices.ContainsFunc(tasks, func(t model.Task) bool {
		return time.Since(began) < t.Spec.NodeLoss.FenceAfter+t.Spec.StopGracePeriod+c.Limit()
	})
}

func hasLongGrace(t model.Task) bool {
	return t.Spec.StopGracePeriod > model.DefaultStopGracePeriod
}

// overdue returns the error for tasks that have not stopped in time, unless their nodes are down.
func overdue(ctx context.Context, c ops.Client, tasks []model.Task) error {
	down, err := downNodes(ctx, c)
	for _, t := range tasks {
		if err == nil && down[t.Node] == "" {
			return fmt.Errorf("%s: task %s has not stopped: see `swarmnet doctor`, and run the command again",
				c.NoProgress(), t.ShortName())
		}
	}
	return err
}

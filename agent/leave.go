package agent

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/model"
)

// leaveGrace is the time between the stop signal and SIGKILL for tasks when their node leaves the cluster.
const leaveGrace = 5 * time.Second

// Leave stops all tasks of the cluster and removes everything of the cluster from the host. Run must have ended. After
// an error, Leave may be called again. The node's own sandboxes keep running. Objects that they share with the
// cluster's tasks are left to the next agent.
func (a *Agent) Leave(ctx context.Context) error {
	if a.floatingIPs != nil { // first, because other nodes wait as long as this one answers
		if err := removeFloating(ctx, a.cfg); err != nil {
			return err
		}
	}
	keep := map[model.TaskID]bool{}
	if a.cfg.Local != nil {
		state, err := a.cfg.Local.Step(func(s local.State) (local.State, error) { return s.LeaveCluster(), nil })
		if err != nil {
			return err
		}
		for id, sb := range state.Sandboxes {
			keep[id] = sb.Run > 0 // it has been started at least once
		}
	}
	_, err := removeWorkloads(ctx, a.cfg, a.parts.sandboxes, keep)
	errs := []error{err, a.logs.removeClusterTasks()}
	if len(keep) == 0 { // the node has no sandboxes of its own
		errs = append(errs, a.parts.balancer.Remove(ctx), a.parts.fabric.Remove(ctx), os.RemoveAll(a.cfg.workloadsDir()))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(a.cfg.journalFile()), os.RemoveAll(a.cfg.assignmentsFile()),
		os.RemoveAll(a.cfg.shutdownFile()),
		os.RemoveAll(a.cfg.gossipKeyFile()), os.RemoveAll(a.cfg.tunnelKeyFile()), os.RemoveAll(a.cfg.flowsFile()))
}

// removeWorkloads ends all workloads but those to keep, and deletes their sandboxes. It returns how many it has ended.
func removeWorkloads(ctx context.Context, cfg Config, boxes sandboxes, keep map[model.TaskID]bool) (int, error) {
	ex, err := process.New(process.Config{Dir: cfg.workloadsDir(), Logger: cfg.Logger, Policy: cfg.Workloads})
	if err != nil {
		return 0, err
	}
	defer ex.Close()
	var wg sync.WaitGroup
	var mu sync.Mutex
	var errs []error
	n := 0
	for _, id := range ex.List() {
		if keep[id] {
			continue
		}
		n++
		wg.Go(func() {
			err := stopAndRemove(ctx, ex, id)
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
		})
	}
	wg.Wait()
	names, err := boxes.List()
	errs = append(errs, err, os.RemoveAll(cfg.endedOutputDir()), os.RemoveAll(cfg.oldTaskRecordsDir()))
	for _, name := range names {
		if keep[model.TaskID(name)] {
			continue
		}
		errs = append(errs, boxes.Delete(ctx, name))
	}
	return n, errors.Join(errs...)
}

// stopAndRemove stops a task and removes it.
func stopAndRemove(ctx context.Context, ex executor.Executor, id model.TaskID) error {
	const defaultSignal = ""
	if ex.Status(id).Phase < executor.Ended && ex.Stop(id, defaultSignal, leaveGrace) == nil {
		poll(ctx, func() bool { return ex.Status(id).Phase >= executor.Ended })
	}
	return ex.Remove(ctx, id)
}

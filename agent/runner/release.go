package runner

import (
	"context"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// release removes the network of an ended task. The workload's record and output stay until the task is no longer
// assigned: see removeTask.
func (r *runner) release(ctx context.Context, want desired.Task) error {
	// An orphaned task, which the managers have given up, stays assigned as long as it is in its service's history. So
	// its container is removed now.
	orphaned := want.Status.State == model.TaskOrphaned && !want.Standalone()
	if orphaned && want.Spec.Container != nil {
		r.keepOutput(want)
		if err := r.cfg.Executor.Remove(ctx, r.id); err != nil {
			return err
		}
	}
	if r.released {
		return nil
	}
	r.detachAndEndChecks()
	r.stopNetwork()
	if want.Stack.Own() { // it has a network namespace of its own
		if err := r.cfg.Sandboxes.Delete(ctx, string(r.id)); err != nil {
			return err
		}
		if err := r.cfg.Node.Released(r.id); err != nil {
			return err
		}
	}
	r.released = true
	return nil
}

// stopNetwork ends the loop that keeps the sandbox.
func (r *runner) stopNetwork() {
	r.net.stop()
	r.net = nil
	r.mu.Lock()
	r.balancingApplied, r.sharedNet = nil, nil
	r.mu.Unlock()
}

// removeTask is the step of a dropped task: one that is no longer assigned, or must be removed. It removes everything
// of the task, and returns errDropped when that is done.
//
// A running workload is usually killed. Two kinds get their stop signal and grace period first: a service's task with
// data, and a resumed task. The managers may no longer know the latter, which the node has started from its disk.
func (r *runner) removeTask(ctx context.Context, want desired.Task, resumed bool) error {
	r.publishEndpoints(want, gossip.EndpointUnknown) // withdraws its gossip rows
	r.mayLinger.Store(false)
	r.endRuntimeTest()
	r.enterStage(stageEnding)
	if r.awaitsSidecars(want) {
		return nil
	}
	graceful := resumed || (!want.Standalone() && want.Spec.HasData())
	if workload := r.cfg.Executor.Status(r.id); workload.Phase == executor.Running && graceful {
		if workload.Stopping {
			return nil
		}
		return r.stop(want)
	}
	r.recordObservation(want.Task, r.reported, r.cfg.Executor.Status(r.id))
	r.keepOutput(want)
	if err := r.cfg.Executor.Remove(ctx, r.id); err != nil {
		return err
	}
	r.released = false // makes release do its work even if it has run before
	if err := r.release(ctx, want); err != nil {
		return err
	}
	return errDropped
}

// keepOutput keeps the output of a task that stays in its service's history. want is empty if the task's assignment
// ended before this daemon started.
func (r *runner) keepOutput(want desired.Task) {
	knownStandalone := want.ID != "" && want.Standalone()
	if knownStandalone || want.Desired == model.DesireRemove {
		return
	}
	if err := r.cfg.Executor.KeepOutput(r.id, want.Service); err != nil {
		r.cfg.Logger.Warn("the output of an ended task cannot be kept", "task", model.ShortID(r.id), "err", err)
	}
}

func (r *runner) endChecks() {
	if r.cancelChecks != nil {
		r.cancelChecks()
		r.cancelChecks = nil
	}
}

// detachAndEndChecks stops the health checks, and makes the resolver close its sockets in the sandbox.
func (r *runner) detachAndEndChecks() {
	r.endChecks()
	if r.resolver.attached {
		r.cfg.Resolver.Detach(r.id)
		r.resolver.attached = false
	}
}

// stopGoroutines stops everything that the runner has started. The task itself is not affected.
func (r *runner) stopGoroutines() {
	r.endRuntimeTest()
	r.endFetch()
	r.endChecks()
	r.net.stop()
	r.sockets.stop()
}

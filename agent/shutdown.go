package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/agent/runner"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/wake"
)

const (
	// announceTimeout is the time in which the managers must record that the host stops. It covers an election.
	announceTimeout = 6 * time.Second
	// managedDrainTimeout is the time in which they must move its tasks.
	managedDrainTimeout = time.Minute
	// managerlessTimeout ends that wait if the session is lost, as when all hosts shut down.
	managerlessTimeout = 10 * time.Second
)

// Shutdown prepares the end of the host. It hands over the floating addresses, drains the node's tasks and sandboxes,
// and sends each its stop signal. It does not wait for their end: see StopWorkloads. This agent starts no workload
// afterwards.
func (a *Agent) Shutdown(ctx context.Context) {
	a.closing.Store(true)
	if a.inCluster() {
		a.HandOver(ctx)
		a.saveForResume()
		a.drainByManagers(ctx)
		a.drainByGossip(ctx)
	}
	var wg sync.WaitGroup
	for _, id := range a.running() {
		spec := a.runners.Wanted(id).Spec
		grace := cmp.Or(spec.StopGracePeriod, swarmnet.DefaultStopGracePeriod)
		wg.Go(func() { _ = a.parts.executor.Stop(id, spec.StopSignal, grace) }) // StopWorkloads tries again
	}
	wg.Wait()
}

// StopWorkloads stops the workloads in a run directory, each with its own signal and grace period. It returns their
// number when all have ended. It needs no agent.
func StopWorkloads(ctx context.Context, runDir string) (int, error) {
	return process.StopAll(ctx, Config{RunDir: runDir}.tasksDir())
}

// running returns the workloads that have not been told to stop, without the holders of adopted sandboxes.
func (a *Agent) running() []swarmnet.TaskID {
	return slices.DeleteFunc(a.runners.IDs(), func(id swarmnet.TaskID) bool {
		w, want := a.parts.executor.Status(id), a.runners.Wanted(id)
		held := w.Phase == executor.Starting || w.Phase == executor.Running
		return !held || w.Stopping || want.ID == "" || want.Stack.Adoption != nil
	})
}

// drainByManagers announces the end of the host. It returns when the managers have drained the sandboxes and stopped
// the tasks, or have failed to.
func (a *Agent) drainByManagers(ctx context.Context) {
	short, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if err := a.session.AnnounceStop(short, true, announceTimeout/2); err != nil {
		a.cfg.Logger.Warn("the managers do not know that this host stops: other nodes learn it by gossip", "err", err)
		return
	}
	ctx, cancel = context.WithTimeout(ctx, managedDrainTimeout)
	var wg sync.WaitGroup
	var draining atomic.Int32
	for _, id := range a.running() {
		if t := a.Assigned().Tasks[id]; t.Standalone() && t.Member != "" {
			draining.Add(1)
			wg.Go(func() {
				defer draining.Add(-1)
				_, _ = a.session.Drain(ctx, id) // gossip follows in any case
			})
		}
	}
	ofService := func(id swarmnet.TaskID) bool { return !a.runners.Wanted(id).Standalone() }
	connected := time.Now()
	poll(ctx, func() bool {
		if a.connected() {
			connected = time.Now()
		}
		drained := draining.Load() == 0 && !slices.ContainsFunc(a.running(), ofService)
		return drained || time.Since(connected) > managerlessTimeout
	})
	cancel()
	wg.Wait()
}

// drainByGossip tells the other nodes that the remaining workloads take no new connections, and gives them time.
func (a *Agent) drainByGossip(ctx context.Context) {
	a.draining.Store(true)
	ids := a.running()
	if len(ids) == 0 {
		return
	}
	for _, id := range ids {
		a.runners.WorkloadChanged(id)
	}
	wake.Sleep(ctx, runner.GossipTime)
}

// AnnounceStop tells the managers that the daemon is about to stop, so that they wait for it. After Shutdown, it also
// waits until they know that the tasks have ended. ctx must bound it. Each manager has timeout to answer.
func (a *Agent) AnnounceStop(ctx context.Context, timeout time.Duration) error {
	host := a.closing.Load()
	err := a.session.AnnounceStop(ctx, host, timeout)
	if errors.Is(err, session.ErrCannotAnnounce) {
		err = nil
	}
	if err == nil && host {
		poll(ctx, a.endsKnown)
	}
	return err
}

// endsKnown reports whether the assignments have the end of each task that has ended, or no manager can be told.
func (a *Agent) endsKnown() bool {
	r := a.session.Read()
	for id, t := range r.Set.Tasks {
		if !t.Standalone() && !t.Status.State.Terminal() && a.parts.executor.Status(id).Phase >= executor.Ended {
			return r.Manager == ""
		}
	}
	return true
}

// poll returns when done reports true, or ctx ends.
func poll(ctx context.Context, done func() bool) {
	for !done() {
		if !wake.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}

package agent

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/agent/runner"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// announceTimeout is the time in which the managers must record that the host stops. It covers an election.
	announceTimeout = 6 * time.Second
	// managedDrainTimeout is the time in which they must move its tasks.
	managedDrainTimeout = time.Minute
	// managerlessTimeout ends that wait if the session is lost, as when all hosts shut down.
	managerlessTimeout = 10 * time.Second
	// closeTimeout is the time in which the published ports must close.
	closeTimeout = 2 * time.Second
	// A nudge is a TCP packet that a client answers, and the answer then gets a reset (see losttasks.go). Clients get
	// up to shutdownNudges, because one may be lost, and IPVS drops the first answer. They have shutdownNudgePause to
	// answer each, before the host's network goes.
	shutdownNudges, shutdownNudgePause = 4, 100 * time.Millisecond
)

// Shutdown prepares the end of the host. It hands over the floating addresses, drains the node's tasks and sandboxes,
// and sends each its stop signal. It does not wait for their end: see StopWorkloads. This agent starts no workload
// afterwards.
func (a *Agent) Shutdown(ctx context.Context) {
	a.shutdown.begun.Store(true)
	if a.inCluster() {
		a.HandOver(ctx)
		a.resumer.saveBeforeShutdown() // so that the tasks can start after the next boot without a manager
		a.shutdown.drainByManagers(ctx, a.Assigned)
		a.shutdown.drainByGossip(ctx)
	}
	var wg sync.WaitGroup
	for _, id := range a.shutdown.runningWorkloads() {
		spec := a.runners.Wanted(id).Spec
		grace := cmp.Or(spec.StopGracePeriod, model.DefaultStopGracePeriod)
		wg.Go(func() {
			// Sidecars use this task's network, so they must end first. This loop stops them, too.
			poll(ctx, func() bool { return !a.shutdown.hasSidecar(id) })
			_ = a.parts.executor.Stop(id, spec.StopSignal, grace) // StopWorkloads tries again
		})
	}
	wg.Wait()
}

// FinishShutdown follows Shutdown when the workloads have ended. It waits for their last bytes, within their grace
// periods. Then it closes the published ports and resets their connections, whose clients would otherwise wait in vain.
func (a *Agent) FinishShutdown(ctx context.Context) {
	if !a.shutdown.begun.Load() { // the daemon has been restarted meanwhile
		return
	}
	poll(ctx, func() bool { return !a.runners.Sending() })
	a.shutdown.portsClosed.Store(true)
	a.wakePlan()
	closing, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	poll(closing, func() bool { return len(a.parts.balancer.Held()) == 0 }) // until no port is bound
	for range shutdownNudges {
		open, err := a.parts.paths.NudgeEntering() // open counts the connections to published ports
		if err != nil {
			a.cfg.Logger.Warn("cannot reset all connections that enter through this host", "err", err)
		}
		if open == 0 || !wake.Sleep(ctx, shutdownNudgePause) {
			return
		}
	}
}

// StopWorkloads stops the workloads in a run directory, each with its own signal and grace period. It returns their
// number when all have ended. It needs no agent.
func StopWorkloads(ctx context.Context, runDir string) (int, error) {
	return process.StopAll(ctx, Config{RunDir: runDir}.workloadsDir())
}

// hostShutdown drains the node before its host ends.
type hostShutdown struct {
	cfg      *Config
	session  *session.Session
	executor executor.Executor
	runners  *runner.Runners

	begun, draining atomic.Bool
	portsClosed     atomic.Bool // the node publishes no port any more
}

// progress tells the runners whether the shutdown has begun, and whether their tasks must refuse new connections.
func (h *hostShutdown) progress() (begun, drains bool) { return h.begun.Load(), h.draining.Load() }

// withDrainingTasks marks the endpoints of the node's tasks as draining, if it drains them without the managers.
// Otherwise their gossip rows would look like those of unhealthy tasks, whose ports in host mode are closed.
func (h *hostShutdown) withDrainingTasks(set model.AssignmentSet) model.AssignmentSet {
	if !h.draining.Load() {
		return set
	}
	set.Endpoints = maps.Clone(set.Endpoints)
	for id, ep := range set.Endpoints {
		t, isLocal := set.Tasks[ep.Task]
		if isLocal && !t.Standalone() && ep.Desired == model.DesireRunning {
			ep.Desired = model.DesireDraining
			set.Endpoints[id] = ep
		}
	}
	return set
}

// runningWorkloads returns the workloads that have not been told to stop. It leaves out those whose desired state is
// unknown, and adopted sandboxes, whose containers another engine stops.
func (h *hostShutdown) runningWorkloads() []model.TaskID {
	return slices.DeleteFunc(h.runners.IDs(), func(id model.TaskID) bool {
		w, want := h.executor.Status(id), h.runners.Wanted(id)
		active := w.Phase == executor.Starting || w.Phase == executor.Running
		return !active || w.Stopping || want.ID == "" || want.Stack.Adoption != nil
	})
}

// hasSidecar reports whether a sidecar still runs in the network namespace of a task.
func (h *hostShutdown) hasSidecar(id model.TaskID) bool {
	runs := func(sidecar model.TaskID) bool { return h.executor.Status(sidecar).Phase == executor.Running }
	return slices.ContainsFunc(h.runners.Wanted(id).Stack.Sidecars, runs)
}

// drainByManagers announces the end of the host. It returns when the managers have drained the sandboxes and stopped
// the tasks, or have failed to.
func (h *hostShutdown) drainByManagers(ctx context.Context, assigned func() model.AssignmentSet) {
	announceCtx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	const hostStops, timeoutPerManager = true, announceTimeout / 2
	if err := h.session.AnnounceStop(announceCtx, hostStops, timeoutPerManager); err != nil {
		h.cfg.Logger.Warn("the managers do not know that this host stops: other nodes learn it by gossip", "err", err)
		return
	}
	ctx, cancel = context.WithTimeout(ctx, managedDrainTimeout)
	var wg sync.WaitGroup
	var draining atomic.Int32
	for _, id := range h.runningWorkloads() {
		if t := assigned().Tasks[id]; t.Standalone() && t.Member != "" { // it has joined an external service
			draining.Add(1)
			wg.Go(func() {
				defer draining.Add(-1)
				_, _ = h.session.Drain(ctx, id) // gossip follows in any case
			})
		}
	}
	ofService := func(id model.TaskID) bool { return !h.runners.Wanted(id).Standalone() }
	lastConnected := time.Now()
	poll(ctx, func() bool {
		if hasManager(h.session) {
			lastConnected = time.Now()
		}
		drained := draining.Load() == 0 && !slices.ContainsFunc(h.runningWorkloads(), ofService)
		return drained || time.Since(lastConnected) > managerlessTimeout
	})
	cancel()
	wg.Wait()
}

// drainByGossip tells the other nodes that the remaining workloads take no new connections, and gives them time.
func (h *hostShutdown) drainByGossip(ctx context.Context) {
	h.draining.Store(true)
	ids := h.runningWorkloads()
	if len(ids) == 0 {
		return
	}
	for _, id := range ids {
		h.runners.WorkloadChanged(id) // wakes its runner, which publishes that it drains
	}
	wake.Sleep(ctx, runner.GossipTime)
}

// AnnounceStop tells the managers that the daemon is about to stop, so that they wait for it. After Shutdown, it also
// waits until they know that the tasks have ended. ctx must bound it. Each manager has timeout to answer.
func (a *Agent) AnnounceStop(ctx context.Context, timeout time.Duration) error {
	hostStops := a.shutdown.begun.Load()
	err := a.session.AnnounceStop(ctx, hostStops, timeout)
	if errors.Is(err, session.ErrCannotAnnounce) {
		err = nil
	}
	if err == nil && hostStops {
		poll(ctx, a.shutdown.areEndsRecorded)
	}
	return err
}

// areEndsRecorded reports whether the managers have recorded the end of each task that has ended. Without a session it
// reports true, because they cannot be told.
func (h *hostShutdown) areEndsRecorded() bool {
	r := h.session.Read()
	if r.Manager == "" {
		return true
	}
	for id, t := range r.Set.Tasks {
		runsForManagers := !t.Standalone() && !t.Status.State.Terminal()
		if runsForManagers && h.executor.Status(id).Phase >= executor.Ended {
			return false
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

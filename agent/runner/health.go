package runner

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/spec/redact"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// health is the result of a task's health checks.
type health struct {
	verdict task.Health
	err     error // error of the last failed check
}

// syncHealthChecks starts the health checks when the workload runs, and stops them when it ends or must stop.
func (r *runner) syncHealthChecks(ctx context.Context, want desired.Task, workload executor.Status, out task.Output) {
	staysRunning := workload.Phase == executor.Running && out.Action != task.Stop && !workload.Stopping
	shouldCheck := want.Spec.Health != nil && staysRunning
	if shouldCheck { // its address changes if it is connected to a network, or disconnected
		r.mu.Lock()
		r.probe = probeOf(want)
		r.mu.Unlock()
	}
	switch {
	case shouldCheck && r.cancelChecks == nil:
		ctx, r.cancelChecks = context.WithCancel(ctx)
		started := workload.StartedAt
		if want.Status.Health > model.HealthStarting { // healthy or unhealthy, by the checks of an earlier daemon
			started = time.Time{} // so the start period is long over
		}
		go r.runHealthChecks(ctx, want.Spec.Health.WithDefaults(), started)
	case !shouldCheck && r.cancelChecks != nil:
		r.cancelChecks()
		r.cancelChecks = nil
	}
}

// probeOf returns the check of a task. A TCP check connects to its address on the network of the default route, like
// its clients.
func probeOf(t desired.Task) executor.Probe {
	h := t.Spec.Health.WithDefaults()
	p := executor.Probe{Command: h.Command, Path: h.HTTPPath, Timeout: h.Timeout}
	if h.TCPPort == 0 {
		return p
	}
	addr := netip.MustParseAddr("127.0.0.1")
	for _, ep := range t.Endpoints {
		if len(ep.Addrs) > 0 && (ep.DefaultRoute || addr.IsLoopback()) { // loopback: none has been chosen yet
			addr = ep.Addrs[0].Addr()
		}
	}
	p.Command, p.Addr = nil, netip.AddrPortFrom(addr, h.TCPPort)
	return p
}

// startCheckDelay returns the time until the next check of a task that has run for age without a success. It is short
// at first, so that the task becomes ready early. It then grows, because each check of a container costs about 40 ms.
func startCheckDelay(h model.HealthCheck, age time.Duration) time.Duration {
	return cmp.Or(h.StartInterval, min(max(age/5, 100*time.Millisecond), 5*time.Second, h.Interval))
}

// runHealthChecks checks the task until ctx ends, or until it is unhealthy and must stop. started is the beginning of
// the start period, which lasts at least one interval.
func (r *runner) runHealthChecks(ctx context.Context, h model.HealthCheck, started time.Time) {
	failures, wait := uint32(0), time.Duration(0)
	everHealthy := false
	var unrunnableSince time.Time // of the first check in a row that could not be run
	defer r.checkRunErr.Store(nil)
	for {
		if !wake.Sleep(ctx, wait) {
			return
		}
		r.mu.Lock()
		p := r.probe
		r.mu.Unlock()
		p.Result = &executor.ProbeResult{Started: time.Now()}
		err := r.cfg.Executor.Probe(ctx, r.id, p)
		if ctx.Err() != nil {
			return
		}
		wait = h.Interval
		r.noteCheckRunErr(err)
		unrunnable := model.CauseOf(err).OfNode() // the error is the node's, and no result of the check
		if unrunnable {
			unrunnableSince = cmp.Or(unrunnableSince, time.Now())
		} else {
			unrunnableSince = time.Time{}
		}
		blamesNode := unrunnable && !r.isContainerAtFault(err, unrunnableSince, p.Result.Started)
		switch {
		case errors.Is(err, executor.ErrUnavailable), blamesNode: // the last verdict stays
			if !everHealthy {
				wait = startCheckDelay(h, time.Since(started))
			}
			continue
		case err == nil:
			failures, everHealthy = 0, true
			r.logCheck(*p.Result, nil, 0)
			r.setHealth(health{verdict: task.Healthy})
			continue
		case !everHealthy && time.Since(started) < max(h.StartPeriod, h.Interval): // the failure does not count yet
			r.logCheck(*p.Result, err, 0)
			wait = startCheckDelay(h, time.Since(started))
			continue
		}
		r.logCheck(*p.Result, err, failures+1)
		failures++
		switch {
		case failures < h.Retries: // the last verdict stays
		case r.toleratesUnhealthy(everHealthy): // a service's task that keeps running
			// Its verdict is Ailing, because Unhealthy would stop it. That is set only once, because each new error
			// would be another report to the managers.
			if failures == h.Retries {
				r.setHealth(health{verdict: task.Ailing, err: err})
			}
		default:
			// Unhealthy stops a task, so its checks end. A standalone container with ReportOnly is not stopped: its
			// verdict only decides whether it gets connections.
			r.setHealth(health{verdict: task.Unhealthy, err: err})
			if !h.ReportOnly {
				return
			}
		}
	}
}

// toleratesUnhealthy reports whether a service's task keeps running although it is unhealthy. With ReportUnhealthy in
// its spec, it always does. With MayStartSlowly, which services from Compose have, it does until its first successful
// check.
func (r *runner) toleratesUnhealthy(everHealthy bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	// everHealthy covers only this daemon's checks. A task that is reported as running may have passed earlier ones.
	neverHealthy := !everHealthy && r.want.Status.State < model.TaskRunning
	return r.want.Spec.ReportUnhealthy || (r.want.MayStartSlowly && neverHealthy)
}

// isContainerAtFault reports whether the container, and not the node, is the reason why its checks cannot be run. Its
// working directory may be gone, or it may be at its limit of processes.
//
// A check that cannot be run makes the agent test the container runtime: see Unchecked. If that test has passed between
// the first such check and this one, the runtime works.
func (r *runner) isContainerAtFault(err error, unrunnableSince, checkStarted time.Time) bool {
	isContainer := r.runners.Wanted(r.id).Spec.Container != nil
	if r.cfg.RuntimeWorked == nil || !isContainer || model.CauseOf(err).Code != model.CauseRuntime {
		return false
	}
	testPassedAt := r.cfg.RuntimeWorked() // zero if the last test has failed
	return testPassedAt.After(unrunnableSince) && testPassedAt.Before(checkStarted)
}

// noteCheckRunErr records whether the node was unable to run a check, and logs when that changes.
func (r *runner) noteCheckRunErr(err error) {
	id := model.ShortID(r.id)
	if !model.CauseOf(err).OfNode() {
		if r.checkRunErr.Swap(nil) != nil {
			r.cfg.Logger.Info("a health check runs again", "task", id)
		}
		return
	}
	if r.checkRunErr.Swap(&err) == nil {
		r.cfg.Logger.Warn("cannot run a health check: the task keeps its last result while the node is suspect",
			"task", id, "err", err)
	}
}

// Unchecked returns the tasks whose last health check could not be run, with the reasons. This does not prove a fault
// of the runtime, because no check can be run in a container that is at its limits.
func (rs *Runners) Unchecked() map[model.TaskID]error {
	out := map[model.TaskID]error{}
	for _, r := range rs.list() {
		if err := r.checkRunErr.Load(); err != nil {
			out[r.id] = *err
		}
	}
	return out
}

// setHealth stores the result of the checks, and wakes the runner if it has changed.
func (r *runner) setHealth(h health) {
	r.mu.Lock()
	changed := r.health != h
	r.health = h
	r.mu.Unlock()
	if changed {
		r.wakeUp()
	}
}

// loggedChecks is the number of results that are kept, as in Docker.
const loggedChecks = 5

func (r *runner) logCheck(result executor.ProbeResult, err error, failures uint32) {
	result.Finished, result.Failures = time.Now(), failures
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && result.ExitCode == 0 { // findings quote the output
		result.ExitCode, result.Output = 1, []byte(redact.Error(err.Error(), r.want.Spec))
	}
	r.healthLog = append(r.healthLog[max(0, len(r.healthLog)-loggedChecks+1):], result)
}

// HealthLog returns the last health checks of a task, the oldest first.
func (rs *Runners) HealthLog(id model.TaskID) []executor.ProbeResult {
	r := rs.get(id)
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.healthLog)
}

package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/runner"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/model"
)

// Fencing stops a task whose node has lost the managers, so that its replacement is the only writer of its data. Such a
// task has a lease, which lasts for its FenceAfter. The managers renew it, and the task's shim stops the workload when
// it expires.

const (
	// renewalsPerLease is the number of renewals within the shortest lease. So a task survives an outage of the
	// managers that lasts up to nine tenths of its lease.
	renewalsPerLease = 10
	// leaseRetry is the pause after a request that has left a task without a new lease.
	leaseRetry = 250 * time.Millisecond
	// leaseTimeout is the least time that a manager has for an answer.
	leaseTimeout = time.Second
)

// leases keeps the leases of the tasks with fencing.
type leases struct {
	cfg      *Config
	session  *session.Session
	executor executor.Executor
	runners  *runner.Runners

	wake chan struct{} // the assignments have changed
	// starts has the start of each lease, as a time since the boot.
	starts atomic.Pointer[map[model.TaskID]time.Duration]
}

// startOf returns the beginning of a task's lease, or 0 if it has none.
func (l *leases) startOf(id model.TaskID) time.Duration {
	if starts := l.starts.Load(); starts != nil {
		return (*starts)[id]
	}
	return 0
}

// renewalInterval returns the interval of renewals, or 0 if no task needs a lease. missing means that a task has none.
func (l *leases) renewalInterval(set model.AssignmentSet) (every time.Duration, missing bool) {
	for id, t := range set.Tasks {
		fenceAfter := t.Spec.NodeLoss.FenceAfter
		endsAnyway := t.Status.State.Terminal() || t.Desired >= model.DesireShutdown
		if fenceAfter == 0 || endsAnyway {
			continue
		}
		if d := max(fenceAfter/renewalsPerLease, 10*time.Millisecond); every == 0 || d < every {
			every = d
		}
		missing = missing || l.startOf(id) == 0
	}
	return every, missing
}

// run renews the leases until ctx ends. A node without tasks with fencing sends no request.
func (l *leases) run(ctx context.Context) error {
	var askedAt time.Time
	failed := false
	for {
		var timer <-chan time.Time
		every, missing := l.renewalInterval(l.session.Read().Set)
		if every > 0 {
			pause := every
			if missing || failed {
				pause = min(every, leaseRetry)
			}
			timer = time.After(time.Until(askedAt.Add(pause)))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
		case <-timer:
			askedAt = time.Now()
			err := l.renew(ctx, max(2*every, leaseTimeout))
			if err != nil && !failed && ctx.Err() == nil {
				l.cfg.Logger.Warn("cannot renew the leases of tasks with fencing, trying again", "err", err)
			}
			failed = err != nil
		}
	}
}

// renew asks the managers for new leases. It passes each to the task's shim or, if the task has not started, wakes its
// runner, which may be waiting for the lease.
func (l *leases) renew(ctx context.Context, timeout time.Duration) error {
	tasks, leaseStart, err := l.session.RenewLeases(ctx, timeout)
	if err != nil {
		return err
	}
	starts := map[model.TaskID]time.Duration{}
	for _, id := range tasks {
		starts[id] = leaseStart
	}
	l.starts.Store(&starts)
	// The interface Executor lacks this method, which only an executor with real shims needs.
	shims, canRenew := l.executor.(interface {
		RenewLease(model.TaskID, time.Duration) error
	})
	var wg sync.WaitGroup
	for _, id := range tasks {
		if l.executor.Status(id).Phase == executor.Absent {
			l.runners.WorkloadChanged(id)
		} else if canRenew {
			wg.Go(func() { _ = shims.RenewLease(id, leaseStart) }) // it may have ended
		}
	}
	wg.Wait()
	return nil
}

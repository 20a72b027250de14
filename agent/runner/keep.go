package runner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/driver"
)

// handOver records that the network's loop has received a change of the desired state. applied reports whether the loop
// has applied it.
func (r *runner) handOver(change uint64, applied func() bool) {
	r.mu.Lock()
	changed := r.handed != change
	r.handed, r.applied = change, applied
	r.mu.Unlock()
	if changed {
		r.cfg.Node.Acknowledge()
	}
}

// balances reports whether the last desired load balancing has been applied in the sandbox. It is true if there is
// none.
func (r *runner) balances() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.dropped || r.handed == r.changes && (r.applied == nil || r.applied())
}

func (r *runner) keepNetwork(ctx context.Context, want desired.Task, change uint64) {
	if r.net == nil {
		r.net = newNetwork(ctx, r.all, r.id, r.label(), &r.appliedAt, r.poke)
	}
	if r.stale.Swap(false) {
		r.net.refresh()
	}
	loop := r.net.loop
	revision := r.net.set(netWant{change, want.Sandbox, want.VIPs, want.Gone, want.Filter})
	r.mu.Lock()
	r.keeper = r.net
	r.sandboxApplied = func() (bool, error) {
		st := loop.Status()
		if st.Tried < revision {
			return false, nil // an earlier desired state may have been refused
		}
		return st.Applied >= revision, refusal(st.Err)
	}
	r.mu.Unlock()
	held := r.cfg.Executor.Status(r.id).Phase != executor.Absent
	r.handOver(change, func() bool {
		st := loop.Status() // nothing runs in a sandbox that was never created
		return st.Applied >= revision || st.Applied == 0 && st.Failures > 0 && !held
	})
}

// blockedQuietly is the time before Assignment.Blocked is reported, because the next pass often ends it.
const blockedQuietly = 2 * time.Second

// blockedFor takes Assignment.Blocked, and returns the time for which it has been set.
func (r *runner) blockedFor(why error) time.Duration {
	if why == nil {
		r.blockedAt = time.Time{}
		return 0
	}
	if r.blockedAt.IsZero() {
		r.blockedAt = time.Now()
	}
	return time.Since(r.blockedAt)
}

// refusal returns the *driver.Refusal in an error, or nil. A retry does not help against it.
func refusal(err error) error {
	var r *driver.Refusal
	if errors.As(err, &r) {
		return r
	}
	return nil
}

// attach passes the sockets in the task's sandbox to the resolver, or updates the resolver if the networks or the
// meaning of the service's name have changed.
func (r *runner) attach(want desired.Task, w executor.Status) {
	held := w.Phase == executor.Starting || w.Phase == executor.Running
	networks, internal := want.Lookup, want.Internal()
	changed := internal != r.internal || !slices.Equal(networks, r.networks) || want.IsItsService != r.onlyTask
	switch {
	case !want.Stack.Own() || !held && !want.Stack.Lent:
		return
	case !r.attached:
		socks, err := r.sockets(held)
		if swarmnet.CauseOf(err).Code == swarmnet.CauseRuntime {
			return // its shim is stalled, and wakes the runner when it answers
		}
		if err == nil {
			err = r.cfg.Resolver.Attach(want, socks)
		}
		if err != nil {
			r.cfg.Logger.Warn("the resolver does not serve a task", "task", swarmnet.ShortID(r.id), "err", err)
		}
	case want.Ready && changed:
		r.cfg.Resolver.Reconfigure(want)
	case !want.Ready:
		return
	}
	r.attached, r.networks, r.internal = true, networks, internal
	r.onlyTask = want.IsItsService
}

// sockets returns the sockets that the workload's holder has open. If the holder has ended and others use the sandbox,
// it opens new ones.
func (r *runner) sockets(held bool) (*executor.Sockets, error) {
	if held {
		return r.cfg.Executor.Sockets(r.id)
	}
	return r.cfg.Sandboxes.Resolver(string(r.id))
}

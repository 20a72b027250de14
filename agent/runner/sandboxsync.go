package runner

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// The runner hands each version of the desired network to the sandbox's loop (see network.go), which applies it in the
// background. Two kinds of caller wait for the same version, but treat failures differently:
//
//   - A command that has changed a task's networks needs the interfaces. It polls networkApplied, which calls
//     sandboxApplied, and gets an error if a driver refuses one.
//   - The node's acknowledgement of a revision promises that the sandboxes balance over the new backends. It polls
//     isBalancingApplied, which calls balancingApplied. It does not wait for a sandbox that could never be created.

// recordHandOver records that the network's loop has received a version of the desired network. applied reports whether
// the loop has applied it. It is nil if the task needs no loop.
func (r *runner) recordHandOver(netVersion uint64, applied func() bool) {
	r.mu.Lock()
	changed := r.handedNetVersion != netVersion
	r.handedNetVersion, r.balancingApplied = netVersion, applied
	r.mu.Unlock()
	if changed {
		r.cfg.Node.Acknowledge()
	}
}

// isBalancingApplied reports whether the last desired load balancing has been applied in the sandbox. It is true if
// there is none.
func (r *runner) isBalancingApplied() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dropped { // the task is being removed
		return true
	}
	handedOver := r.handedNetVersion == r.netVersion
	return handedOver && (r.balancingApplied == nil || r.balancingApplied())
}

// updateNetwork passes the desired network to the sandbox's loop, which it starts if necessary.
func (r *runner) updateNetwork(ctx context.Context, want desired.Task, netVersion uint64) {
	if r.net == nil {
		r.net = newSandboxNetwork(ctx, r.runners, r.id, r.partName(), &r.appliedAt, r.wakeUp)
	}
	if r.sandboxStale.Swap(false) {
		r.net.refresh()
	}
	loop := r.net.loop
	// The loop numbers its desired states by itself, and its status refers to these numbers.
	loopVersion := r.net.set(networkOf(want, netVersion))
	r.mu.Lock()
	r.sharedNet = r.net // other goroutines may not read r.net
	r.sandboxApplied = func() (bool, error) {
		st := loop.Status()
		if st.Tried < loopVersion {
			return false, nil // st.Err is about an earlier desired state
		}
		return st.Applied >= loopVersion, driverRefusal(st.Err)
	}
	r.mu.Unlock()
	hasWorkload := r.cfg.Executor.Status(r.id).Phase != executor.Absent
	r.recordHandOver(netVersion, func() bool {
		st := loop.Status()
		neverCreated := st.Applied == 0 && st.Failures > 0 && !hasWorkload // so nothing runs in it
		return st.Applied >= loopVersion || neverCreated
	})
}

// blockedReportDelay is the time before Assignment.Blocked is reported, because the next pass often ends it.
const blockedReportDelay = 2 * time.Second

// trackBlocked records the fault that keeps the sandbox from being created, or nil. It returns for how long there has
// been one.
func (r *runner) trackBlocked(why error) time.Duration {
	if why == nil {
		r.waits.blocked.reset()
		return 0
	}
	return r.waits.blocked.elapsed()
}

// driverRefusal returns the *driver.Refusal in an error, or nil. A retry does not help against it.
func driverRefusal(err error) error {
	if r, ok := errors.AsType[*driver.Refusal](err); ok {
		return r
	}
	return nil
}

// resolverLink is what the resolver has of a task.
type resolverLink struct {
	attached bool // it has the sockets of the sandbox
	warned   bool // the log says that these could not be fetched
	settings resolverSettings
}

// resolverSettings are the parts of a desired.Task whose change the resolver must be told.
type resolverSettings struct {
	networks     []model.NetworkID // in the order in which names are resolved
	isItsService bool              // its service's names resolve to its own addresses, as in Compose
	sandbox      overlay.Sandbox   // its way out decides who forwards its queries
}

func resolverSettingsOf(t desired.Task) resolverSettings {
	return resolverSettings{networks: t.Lookup, isItsService: t.IsItsService, sandbox: t.Sandbox}
}

func (s resolverSettings) equal(o resolverSettings) bool {
	return slices.Equal(s.networks, o.networks) && s.isItsService == o.isItsService &&
		reflect.DeepEqual(s.sandbox, o.sandbox)
}

// attachResolver passes the sockets in the task's sandbox to the resolver. Later calls update the resolver's
// settings for the task.
func (r *runner) attachResolver(want desired.Task, workload executor.Status) {
	hasShim := workload.Phase == executor.Starting || workload.Phase == executor.Running
	settings := resolverSettingsOf(want)
	inUse := hasShim || want.Stack.Lent // Lent: the task has ended, but other sandboxes use its namespace
	switch {
	case !want.Stack.Own() || !inUse: // it has no namespace of its own, or nothing runs in that
		return
	case !r.resolver.attached:
		socks, err := r.resolverSockets(hasShim)
		if model.CauseOf(err).Code == model.CauseRuntime {
			return // its shim is stalled, and wakes the runner when it answers
		}
		if blame.Cause(err).Code == model.CauseNoFiles {
			r.retryResolverLater(err)
			return
		}
		if err == nil {
			err = r.cfg.Resolver.Attach(want, socks)
		}
		if err != nil { // another try would fail in the same way, so it counts as attached
			r.cfg.Logger.Warn("the resolver does not serve a task", "task", model.ShortID(r.id), "err", err)
		}
	case want.Ready && !settings.equal(r.resolver.settings):
		r.cfg.Resolver.Reconfigure(want)
	case !want.Ready: // some endpoints are missing, so the resolver keeps the last networks
		return
	}
	r.resolver.attached = true
	r.resolver.settings = settings
}

// resolverRetry is the interval between attempts to fetch a task's DNS sockets while no file can be opened.
const resolverRetry = time.Second

// retryResolverLater asks for another attempt, and warns the first time.
func (r *runner) retryResolverLater(why error) {
	if !r.resolver.warned {
		r.resolver.warned = true
		r.cfg.Logger.Warn("the resolver does not serve a task yet: raise the daemon's limit of open files",
			"task", model.ShortID(r.id), "err", why)
	}
	r.stepAgainIn(resolverRetry)
}

// resolverSockets returns the DNS sockets in the sandbox. The workload's shim holds them open. If it has ended and
// others still use the sandbox, new ones are opened.
func (r *runner) resolverSockets(hasShim bool) (*executor.Sockets, error) {
	if hasShim {
		return r.cfg.Executor.Sockets(r.id)
	}
	return r.cfg.Sandboxes.Resolver(string(r.id))
}

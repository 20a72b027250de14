package runner

import (
	"cmp"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// An ended task lingers if its network stays until its last bytes are sent. A server that has written its response may
// exit, while the kernel still has megabytes to send to a slow client. So may a job that has written its result.

// lingerInterval is the interval at which an ended task checks for unsent bytes.
const lingerInterval = 50 * time.Millisecond

// sendQueueReader is implemented by the Sandboxes of a real kernel.
type sendQueueReader interface {
	// Sending reports whether a TCP socket of a sandbox has bytes that its peer has not acknowledged.
	Sending(name string) bool
}

// mustLinger reports whether the network of an ended task must stay, because its sockets are still sending.
func (r *runner) mustLinger(want desired.Task, workload executor.Status) bool {
	since, hasGrace := r.graceStart(want, workload)
	kernel, ok := r.cfg.Sandboxes.(sendQueueReader)
	ownsNetwork := want.Stack.Own() && want.Stack.Adoption == nil // neither shared, nor made by another engine
	isEndReported := r.reported.State.Terminal()                  // a task lingers only before that
	if !hasGrace || !ok || !ownsNetwork || isEndReported {
		return false
	}
	// A task with fencing must fall silent when the managers no longer renew its lease. Nothing enforces that after its
	// workload has ended, and on a LAN its sandbox would go on answering for its address.
	leaseHasExpired := workload.Fenced
	hasFencingOnLAN := want.Spec.NodeLoss.FenceAfter > 0 && want.Sandbox.OnLAN()
	if leaseHasExpired || hasFencingOnLAN {
		return false
	}
	grace := cmp.Or(want.Spec.StopGracePeriod, model.DefaultStopGracePeriod)
	if time.Since(since) >= grace || !kernel.Sending(want.Sandbox.Name) {
		return false
	}
	r.stepAgainIn(lingerInterval)
	return true
}

// graceStart returns the beginning of the grace period in which an ended task may send its last bytes. A task that has
// failed or is unhealthy has none, because its successor is created only after its end.
func (r *runner) graceStart(want desired.Task, workload executor.Status) (since time.Time, ok bool) {
	// Note when the stop began, even if the workload still runs, because its grace period counts from then.
	if workload.Stopping && r.stopRequest.at.IsZero() {
		r.stopRequest.at = cmp.Or(workload.EndedAt, time.Now())
	}
	hostStops, _ := r.hostShutdown(want)
	mustStop := want.Desired >= model.DesireShutdown || hostStops
	switch {
	case workload.Phase != executor.Ended:
		return time.Time{}, false
	case want.Standalone() && mustStop: // a command such as `rm --force` waits for it
		return time.Time{}, false
	case workload.Stopping: // it has got a stop signal
		wasPlannedStop := mustStop // otherwise the node has stopped it by itself, as it does with an unhealthy one
		return r.stopRequest.at, wasPlannedStop
	}
	succeeded := workload.ExitCode == 0 && workload.Err == "" && !workload.OOMKilled
	return workload.EndedAt, succeeded
}

// Sending reports whether a workload has ended, and its runner keeps its network or has yet to decide about that.
func (rs *Runners) Sending() bool {
	for _, r := range rs.list() {
		if r.mayLinger.Load() && rs.cfg.Executor.Status(r.id).Phase == executor.Ended {
			return true
		}
	}
	return false
}

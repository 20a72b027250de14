package runner

import (
	"cmp"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
)

// A server that has written its response may exit, while the kernel still has megabytes to send to a slow client.

// lingerInterval is the interval at which an ended task looks for such bytes.
const lingerInterval = 50 * time.Millisecond

// sender is implemented by Sandboxes that are in a kernel.
type sender interface {
	// Sending reports whether a TCP socket of a sandbox has bytes that its peer has not acknowledged.
	Sending(name string) bool
}

// lingers reports whether the network of a stopped task must stay. A task that has ended by itself or is unhealthy does
// not linger, because its successor is created only after its end.
func (r *runner) lingers(want desired.Task, w executor.Status) bool {
	if w.Stopping && r.stoppedAt.IsZero() {
		r.stoppedAt = cmp.Or(w.EndedAt, time.Now())
	}
	hostStops, _ := r.shutdown(want)
	stopped := w.Phase == executor.Ended && w.Stopping && (want.Desired >= swarmnet.DesireShutdown || hostStops)
	kernel, real := r.cfg.Sandboxes.(sender)
	if !stopped || !real || want.Standalone() || !want.Stack.Own() || r.reported.State.Terminal() {
		return false
	}
	// No shim watches the lease of an ended task, and on a LAN its sandbox would go on answering for its address.
	needsFence := w.Fenced || want.Spec.NodeLoss.FenceAfter > 0 && want.Sandbox.OnLAN()
	grace := cmp.Or(want.Spec.StopGracePeriod, swarmnet.DefaultStopGracePeriod)
	if needsFence || time.Since(r.stoppedAt) >= grace || !kernel.Sending(want.Sandbox.Name) {
		return false
	}
	r.poll(lingerInterval)
	return true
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

package runner

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/timing/boottime"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// A sandbox on a macvlan network of the cluster has an address on the host's LAN, and answers ARP for it.

// announceEvery is the least time between two announcements. They are sent only during a pass over the sandbox, so the
// actual interval is a few seconds longer.
const announceEvery = 7 * time.Second

// announceOnLAN announces the addresses of a sandbox on its LANs again, if that is due. This corrects switches and
// hosts that have missed the first announcement.
func (n *sandboxNetwork) announceOnLAN(s overlay.Sandbox) {
	announcer, ok := n.cfg.Sandboxes.(interface{ Announce(name string) error })
	if !ok || !s.OnLAN() || time.Since(n.announcedAt) < announceEvery {
		return
	}
	n.announcedAt = time.Now()
	if err := announcer.Announce(s.Name); err != nil {
		n.cfg.Logger.Debug("cannot announce addresses", "sandbox", model.ShortID(s.Name), "err", err)
	}
}

// awaitFencingLeaseOnLAN applies fencing to a task on a LAN whose workload has not started. A task with fencing may use
// its address only while the managers renew its lease. After the start, the workload's shim enforces that.
//
// Without a valid lease, awaitFencingLeaseOnLAN deletes the sandbox, and returns a decision to wait. Otherwise it
// returns out, the decision so far.
func (r *runner) awaitFencingLeaseOnLAN(ctx context.Context, want desired.Task, workload executor.Status,
	out task.Output,
) (task.Output, error) {
	fenceAfter := want.Spec.NodeLoss.FenceAfter
	prepares := out.Sandbox && workload.Phase == executor.Absent // it needs the sandbox, and nothing runs there yet
	if fenceAfter == 0 || !prepares || !want.Sandbox.OnLAN() {
		return out, nil
	}
	leaseStart := r.leaseStart()
	left := leaseStart + fenceAfter - boottime.Now()
	hasLease := leaseStart != 0 && left > 0
	if hasLease {
		r.stepAgainIn(left)
		return out, nil
	}
	r.stopNetwork()
	waiting := model.TaskStatus{State: model.TaskPreparing, Message: awaitsLeaseMessage}
	return task.Output{Status: waiting}, r.cfg.Sandboxes.Delete(ctx, string(r.id))
}

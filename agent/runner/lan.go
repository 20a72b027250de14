package runner

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/timing/boottime"
)

// announceEvery is the least time between two announcements. They go with the regular checks of a sandbox, which makes
// it about 10 s.
const announceEvery = 7 * time.Second

// announce repeats the addresses of a sandbox on its LANs if that is due.
func (n *network) announce(s desired.Sandbox) {
	announcer, can := n.cfg.Sandboxes.(interface{ Announce(name string) error })
	if !can || !s.OnLAN() || time.Since(n.announcedAt) < announceEvery {
		return
	}
	n.announcedAt = time.Now()
	if err := announcer.Announce(s.Name); err != nil {
		n.cfg.Logger.Debug("cannot announce addresses", "sandbox", swarmnet.ShortID(s.Name), "err", err)
	}
}

// fenceSandbox keeps a task that has not started off its LAN while it has no lease. Its sandbox would answer for the
// address, and no shim watches the lease yet.
func (r *runner) fenceSandbox(ctx context.Context, want desired.Task, w executor.Status, out task.Output,
) (task.Output, error) {
	after := want.Spec.NodeLoss.FenceAfter
	prepares := out.Sandbox && w.Phase == executor.Absent
	if after == 0 || !prepares || !want.Sandbox.OnLAN() {
		return out, nil
	}
	if r.leaseTimer != nil {
		r.leaseTimer.Stop()
	}
	since := r.lease()
	if left := since + after - boottime.Now(); since != 0 && left > 0 {
		r.leaseTimer = time.AfterFunc(left, r.poke)
		return out, nil
	}
	r.stopNetwork()
	waiting := swarmnet.TaskStatus{State: swarmnet.TaskPreparing, Message: awaitsLease}
	return task.Output{Status: waiting}, r.cfg.Sandboxes.Delete(ctx, string(r.id))
}

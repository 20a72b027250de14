package daemon

import (
	"context"
	"net"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// leaderTimeout limits how long a manager waits for a leader before it reports that it is ready. Without a quorum, the
// host must still boot.
const leaderTimeout = 10 * time.Second

// notifyReady waits until the daemon accepts commands, and then tells the service manager, as sd_notify(3) describes.
func (d *daemon) notifyReady(ctx context.Context) {
	if d.cfg.NotifySocket == "" {
		return
	}
	for leaderDeadline := time.Now().Add(leaderTimeout); !d.isReadyForCommands(time.Now().Before(leaderDeadline)); {
		if !wake.Sleep(ctx, 10*time.Millisecond) {
			return
		}
	}
	c, err := net.Dial("unixgram", d.cfg.NotifySocket)
	if err == nil {
		defer c.Close()
		_, err = c.Write([]byte("READY=1"))
	}
	if err != nil {
		d.log.Warn("cannot tell the service manager that the daemon is ready", "err", err)
	}
}

// isReadyForCommands reports whether the agent runs. If needLeader is set, a manager must also know a leader.
func (d *daemon) isReadyForCommands(needLeader bool) bool {
	d.mu.Lock()
	a, m := d.agent, d.member
	d.mu.Unlock()
	if a == nil {
		return false
	}
	if !needLeader || m == nil {
		return true
	}
	expectsManager := m.id.Role() == model.RoleManager && m.managerError() == nil
	if !expectsManager {
		return true
	}
	mgr, err := d.manager()
	return err == nil && mgr.Raft().Leader != 0
}

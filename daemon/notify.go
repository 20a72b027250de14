package daemon

import (
	"context"
	"net"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// leaderWait limits how long a manager delays its readiness for a leader. Without a quorum, the host must still boot.
const leaderWait = 10 * time.Second

// notifyReady tells the service manager when commands can be given, as sd_notify(3) describes it.
func (d *daemon) notifyReady(ctx context.Context) {
	if d.cfg.NotifySocket == "" {
		return
	}
	for giveUp := time.Now().Add(leaderWait); !d.takesCommands(time.Now().Before(giveUp)); {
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

// takesCommands reports whether the agent runs. If withLeader is set, a manager must also know a leader.
func (d *daemon) takesCommands(withLeader bool) bool {
	d.mu.Lock()
	a, m := d.agent, d.member
	d.mu.Unlock()
	if a == nil || !withLeader || m == nil || m.id.Role() != swarmnet.RoleManager || m.managerError() != nil {
		return a != nil
	}
	mgr, err := d.manager()
	return err == nil && mgr.Raft().Leader != 0
}

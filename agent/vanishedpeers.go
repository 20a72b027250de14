package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/ingress/flowcache"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// vanishedPeers deletes the conntrack entries of TCP connections whose other end has gone without closing them, before
// they fill the fabric's table.
//
// This is only needed on a node that has had the fast path, which forwards known connections past conntrack. Conntrack
// then cannot tell an idle connection from a dead one, and keeps both for days.
type vanishedPeers struct {
	fabricNetns string
	sandboxes   *sandbox.Sandboxes
	log         *slog.Logger
}

func (v vanishedPeers) run(ctx context.Context) error {
	for wake.Sleep(ctx, pulse.In(time.Minute)) {
		if !flowcache.Crowded(v.fabricNetns) {
			continue
		}
		count, err := v.forget()
		if err != nil {
			v.log.Warn("cannot forget the connections of vanished peers, trying again", "err", err)
		} else if count > 0 {
			v.log.Info("forgot the connections of vanished peers", "count", count)
		}
	}
	return nil
}

// forget deletes the entries that have been silent for some minutes, and that no witness knows any more. It returns
// their number. The witnesses are the namespaces of the host and the sandboxes, which see every packet of their
// connections.
func (v vanishedPeers) forget() (int, error) {
	names, err := v.sandboxes.List()
	if err != nil {
		return 0, err
	}
	witnesses := []string{hostNetns}
	for _, name := range names {
		witnesses = append(witnesses, v.sandboxes.Path(name))
	}
	return flowcache.ForgetVanished(v.fabricNetns, witnesses, flowcache.UnansweredFor)
}

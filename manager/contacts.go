package manager

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/model"
)

const (
	contactTimeout = 2 * time.Second
	contactPause   = time.Second
)

// Found tells the manager that another one answers at an address, which may not be the one that it remembers.
func (m *Manager) Found(id model.NodeID, addr string) {
	if node := m.node.Load(); node != nil {
		node.Found(string(id), addr)
	}
}

// findMembers looks for other members at the addresses in Config.Contacts, until this manager knows a leader. This is
// necessary if all managers have new addresses, because the addresses that they remember are then wrong. It repeats
// its findings, because the node forgets them if it applies an old change of that member from its log afterwards.
func (m *Manager) findMembers(ctx context.Context, node *raftnode.Node) error {
	logged := map[string]bool{}
	for len(m.cfg.Contacts) > 0 && node.Status().Leader == 0 {
		for _, addr := range m.cfg.Contacts {
			if addr == m.cfg.AdvertiseAddr {
				continue
			}
			dialCtx, cancel := context.WithTimeout(ctx, contactTimeout)
			id, err := m.cfg.Identity.ManagerAt(dialCtx, addr, m.isMember)
			cancel()
			switch {
			case ctx.Err() != nil:
				return nil
			case err != nil:
				m.log.Info("no manager answers at an address from --manager-addr", "addr", addr, "err", err)
			case node.Found(string(id), addr) && !logged[addr]:
				logged[addr] = true
				m.log.Info("found a manager at an address from --manager-addr", "addr", addr, "manager", id)
			}
		}
		if !wake.Sleep(ctx, contactPause) {
			return nil
		}
	}
	return nil
}

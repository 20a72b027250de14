package manager

import (
	"context"
	"errors"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
)

// tablesRetry is the pause before tables that were too large are computed again.
const tablesRetry = time.Minute

// publishTables passes the changes of the cluster's tables to the gossip, until ctx ends.
func (m *Manager) publishTables(ctx context.Context) error {
	var feed dispatcher.TablesFeed
	withdrawn := false
	for m.cfg.PublishTables != nil && ctx.Err() == nil {
		changed := m.Changed()
		d, differs, pause := feed.Next(m.View())
		var err error
		if differs {
			err = m.cfg.PublishTables(d)
		}
		switch {
		case err == nil:
			withdrawn = false
			wake.Sleep(ctx, pause)
			wait(ctx, changed, time.Hour)
		case errors.Is(err, tables.ErrGap):
			feed = dispatcher.TablesFeed{}
		default:
			if !withdrawn {
				m.log.Info("nodes without a session will not learn of changes", "err", err)
			}
			feed, withdrawn = dispatcher.TablesFeed{}, true
			wake.Sleep(ctx, tablesRetry)
		}
	}
	return nil
}

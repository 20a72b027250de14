package flowloop

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	tallykernel "github.com/swarmnet/swarmnet/overlay/tally/kernel"
)

// table is the state of a sandbox's table. Only the sandbox's own loop uses subnets and memo.
type table struct {
	adopted bool
	subnets []netip.Prefix
	memo    tallykernel.Memo
	failed  atomic.Value // a string: why the last attempt has failed, or ""
}

// Count is runner.Config.Count. A failure only shows as a gap in the answers, because the sandbox works without.
func (l *Loop) Count(ctx context.Context, s overlay.Sandbox, tracked bool) {
	var want *tallykernel.Sandbox
	if l.Counts() {
		want = tallykernel.SandboxOf(s, tracked)
	}
	path := l.cfg.Sandboxes.Path(s.Name)
	if plan.From(ctx).IsDry() {
		if l.failure(s.Name) == "" {
			_ = tallykernel.Apply(ctx, l.cfg.Clocks, &tallykernel.Memo{}, path, want) // the next real pass reports it
		}
		return
	}
	entry, known := l.tables.LoadOrStore(s.Name, &table{adopted: s.Adopted})
	t, why := entry.(*table), ""
	if known && !l.Counts() && l.failure(s.Name) == "" {
		return
	}
	if want != nil && !slices.Equal(t.subnets, want.Subnets) {
		t.subnets = want.Subnets
		if known { // a family's set goes with its last subnet
			l.Keep(s.Name)
		}
	}
	if err := tallykernel.Apply(ctx, l.cfg.Clocks, &t.memo, path, want); err != nil {
		why = err.Error()
	}
	if t.failed.Swap(why) != why && why != "" {
		l.cfg.Logger.Warn("connections of a sandbox are not counted", "sandbox", model.ShortID(s.Name), "err", why)
	}
}

func (l *Loop) failure(name string) (why string) {
	if t, ok := l.tables.Load(name); ok {
		why, _ = t.(*table).failed.Load().(string)
	}
	return why
}

// Keep reads the counters of a sandbox, because some are about to go.
func (l *Loop) Keep(name string) {
	if !l.Counts() {
		return
	}
	if err := l.read(model.TaskID(name), time.Time{}); err != nil {
		l.cfg.Logger.Debug("cannot read the last connections", "sandbox", model.ShortID(name), "err", err)
	}
}

// Deleted forgets the counters of a deleted sandbox. Its connections stay in the history. path leads to its namespace,
// which lives on if it was adopted.
func (l *Loop) Deleted(ctx context.Context, name, path string) {
	if t, known := l.tables.LoadAndDelete(name); !known || t.(*table).adopted {
		_ = tallykernel.Apply(ctx, l.cfg.Clocks, &tallykernel.Memo{}, path, nil) // a table that stays changes no packet
	}
	l.reading.Lock()
	defer l.reading.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.history.Readings, model.TaskID(name))
	delete(l.history.Targets, model.TaskID(name))
	locked(&l.lookupsMu, func() { delete(l.lookups, model.TaskID(name)) })
}

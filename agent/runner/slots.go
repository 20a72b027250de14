package runner

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/ingress"
)

// While others start, these are the least times between two updates of a sandbox that are not urgent, and between two
// checks of all its objects.
const (
	updateEvery = time.Second
	checkEvery  = 10 * time.Second
)

// slot waits for one of the few slots for expensive work.
func slot(ctx context.Context, places chan struct{}) (release func(), err error) {
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// workloadSlot waits for a slot in which a workload starts.
func (rs *Runners) workloadSlot(ctx context.Context, isContainer bool) (release func(), err error) {
	if isContainer {
		rs.backlog.Add(1)
		defer rs.backlog.Add(-1)
	}
	return slot(ctx, rs.starts)
}

// slot waits for a free slot. New sandboxes share their slots with other starts. Updates have separate ones, so that
// starts do not delay the urgent ones.
func (n *network) slot(ctx context.Context) (func(), error) {
	if n.ensuredAt.IsZero() {
		return slot(ctx, n.all.starts)
	}
	if n.crowded() {
		n.yield(ctx)
	}
	return slot(ctx, n.all.updates)
}

// crowded reports whether the node starts as many tasks as it can.
func (n *network) crowded() bool { return len(n.all.starts) == cap(n.all.starts) }

// yield gathers the changes that closely follow an update, until one is urgent or the queued starts are over. Each
// started task is a new backend in every sandbox of its network, so n starts would otherwise cause up to n² updates.
func (n *network) yield(ctx context.Context) {
	for !n.urgent() {
		until := n.ensuredAt.Add(checkEvery)
		if n.wanted.Load().change != n.ensured.change {
			until = n.updatedAt.Add(updateEvery)
		}
		select {
		case <-n.news:
			continue
		case n.all.starts <- struct{}{}:
			<-n.all.starts
		case <-time.After(time.Until(until)):
		case <-ctx.Done():
		}
		return
	}
}

// urgent reports whether connections of the sandbox may fail until its next update. Kernel events do not count: on a
// busy node, those of our own update arrive late and would cause the next one.
func (n *network) urgent() bool {
	have, want := n.ensured, n.wanted.Load()
	return !slices.EqualFunc(have.vips, want.vips, ingress.VIP.Within) || !have.filter.Equal(want.filter) ||
		!slices.Equal(have.gone.Addrs, want.gone.Addrs) || !reflect.DeepEqual(have.sandbox, want.sandbox)
}

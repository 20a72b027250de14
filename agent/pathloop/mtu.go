package pathloop

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

const (
	// pathTick is the interval at which new nodes are noticed.
	pathTick = 2 * time.Second
	// parallelPaths is the maximum number of paths that are measured at the same time.
	parallelPaths = 8
)

// probePaths measures the path MTUs to other nodes until ctx ends.
func (l *Loop) probePaths(ctx context.Context) error {
	var table pathmtu.Table
	tick := time.NewTimer(pulse.In(pathTick))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			tick.Reset(pulse.In(pathTick))
		}
		set := l.cfg.Assigned()
		net, ok := netOf(set)
		if !ok {
			continue
		}
		for _, n := range l.reach.takeNarrow() {
			table.Recheck(n)
		}
		if net.self.OutboundOnly {
			table.Every = meteredMTUEvery
		}
		peers := mtuPeers(set)
		l.probeDue(ctx, &table, net, peers)
		// A way that is not measured yet may be the reason for the value that the node has reported.
		if mtu := table.MTU(peers); !table.Behind() || mtu < l.cfg.OwnMTU(math.MaxInt) {
			l.adoptPath(mtu)
		}
	}
}

func (l *Loop) probeDue(ctx context.Context, table *pathmtu.Table, net Net, peers []pathmtu.Peer) {
	due := table.Due(peers, time.Now())
	sizes, errs := make([]int, len(due)), make([]error, len(due))
	var wg sync.WaitGroup
	places := make(chan struct{}, parallelPaths)
	for i, p := range due {
		last := table.Last(p, time.Now())
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			sizes[i], errs[i] = l.cfg.Prober.Search(ctx, net, p, last)
			// A changed result is only accepted if it is confirmed, because packets are also lost for other reasons.
			// A new way that is no narrower than the others changes nothing.
			harmless := last == 0 && l.MTU() > 0 && sizes[i] >= l.MTU()
			if errs[i] == nil && sizes[i] != last && !harmless {
				var again int
				again, errs[i] = l.cfg.Prober.Search(ctx, net, p, sizes[i])
				sizes[i] = max(sizes[i], again)
			}
			if errs[i] != nil {
				sizes[i] = 0
			}
		})
	}
	wg.Wait()
	for i, p := range due {
		switch {
		case ctx.Err() != nil:
		case errs[i] == nil || errors.Is(errs[i], pathmtu.ErrSilent):
			table.Note(p, sizes[i], time.Now())
		default:
			// It is retried soon, because the fabric may not exist yet.
			l.cfg.Logger.Debug("a way is not probed", "peer", p.Node, "err", errs[i])
		}
	}
}

// adoptPath stores a measured path MTU. 0 means that there is no result.
func (l *Loop) adoptPath(mtu int) {
	was := l.MTU()
	if mtu == 0 || mtu == was {
		return
	}
	l.pathMTU.Store(int64(mtu))
	l.cfg.Logger.Info("the largest packet that arrives at every other node", "octets", mtu, "before", was)
	l.cfg.MTUChanged()
}

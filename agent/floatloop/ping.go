package floatloop

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/ingress/floating"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// pingEvery is the least time between two pings to a node, however many elections ask for them.
const pingEvery = 250 * time.Millisecond

// pings shows the elections which holders still run.
type pings struct {
	pending sync.WaitGroup

	mu             sync.Mutex
	sent, answered map[model.NodeID]time.Time
}

func (r *run) ping(now time.Time, id model.NodeID) {
	p, addr := &r.pings, overlay.GossipAddr(r.seen.Nodes[id])
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.sent[id]) < pingEvery {
		return
	}
	if p.sent == nil {
		p.sent, p.answered = map[model.NodeID]time.Time{}, map[model.NodeID]time.Time{}
	}
	p.sent[id] = now
	p.pending.Go(func() {
		if r.cfg.Ping(id, addr) == nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.answered[id] = time.Now()
		}
	})
}

func (p *pings) pongs() map[model.NodeID]time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.answered)
}

// watchedStep is step, but withdraws the node's rows while that hangs, as on a disk or a log. See floating.Hung.
func (r *run) watchedStep(ctx context.Context, now time.Time, heard []floatingkernel.Heard) time.Time {
	withdrawn := make(chan struct{})
	watch := time.AfterFunc(floating.Hung, func() {
		defer close(withdrawn)
		all, _ := r.Status()
		for _, s := range all {
			r.cfg.Publish(s.Address.ID, nil)
		}
	})
	next := r.step(ctx, now, heard)
	if !watch.Stop() {
		<-withdrawn
		r.Kick() // the next step publishes all rows
	}
	return next
}

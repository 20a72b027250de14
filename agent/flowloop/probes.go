package flowloop

import (
	"context"
	"net/netip"

	"github.com/swarmnet/swarmnet/doctor/trace"
	"github.com/swarmnet/swarmnet/model"
)

// Uncounted returns a prober whose failures are not taken for those of the sandbox. They would stay on the map for an
// hour, and keep a finding of doctor alive.
func (l *Loop) Uncounted(p trace.Prober) trace.Prober {
	if !l.Counts() {
		return p
	}
	return uncounted{p, l}
}

type uncounted struct {
	trace.Prober
	loop *Loop
}

func (p uncounted) Dial(ctx context.Context, from model.TaskID, to netip.AddrPort) (string, error) {
	l := p.loop
	l.Keep(string(from)) // the earlier failures are the sandbox's own
	var done func()
	locked(&l.mu, func() { done = l.history.Probing(from, to.Port()) })
	defer locked(&l.mu, done)
	defer l.Keep(string(from))
	return p.Prober.Dial(ctx, from, to)
}

func (p uncounted) Resolve(ctx context.Context, from model.TaskID, name string) ([]netip.Addr, error) {
	l := p.loop
	var done func()
	locked(&l.lookupsMu, func() { done = l.lookups.Probing(from, name) })
	defer locked(&l.lookupsMu, done)
	return p.Prober.Resolve(ctx, from, name)
}

package floatloop

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
)

// apply makes a pass over the kernel. If unchanged is set, the desired state was applied before, so changes are drift.
func (r *run) apply(ctx context.Context, now time.Time, unchanged bool) {
	r.applying.Lock()
	defer r.applying.Unlock()
	if r.listenErr != nil {
		r.fail(now, func(netip.Addr) error { return r.listenErr })
	}
	ctx, changes := plan.Follow(ctx)
	d := r.wanted()
	refused, err := r.cfg.Host.Apply(ctx, d)
	if len(refused) > 0 {
		r.fail(now, func(ip netip.Addr) error { return refused[ip] })
		d, unchanged = r.wanted(), false
		_, err = r.cfg.Host.Apply(ctx, d)
	}
	if lines := differences(changes); unchanged && r.err == nil && len(lines) > 0 {
		r.cfg.Drift(lines)
	}
	if err != nil && r.err == nil {
		r.cfg.Logger.Warn("cannot apply the desired state, trying again", "what", model.PartFloating, "err", err)
	}
	d.Renew = nil
	r.mu.Lock()
	r.desired, r.err = d, err
	r.mu.Unlock()
}

// fail makes the elections give up the addresses for which there is an error.
func (r *run) fail(now time.Time, errorOf func(netip.Addr) error) {
	for _, a := range r.addresses {
		ips := a.in.Address.Spec.IPs
		if err := cmp.Or(errorOf(ips[0]), errorOf(ips[len(ips)-1])); err != nil && a.out.Want.Hold {
			a.Fail(now, err.Error())
			r.stepOne(now, a, nil)
		}
	}
}

func (r *run) wanted() (d floatingkernel.Desired) {
	var known []netip.Addr
	for _, spec := range r.seen.Addresses {
		a := r.addresses[spec.ID]
		known = append(known, spec.Spec.IPs...)
		if a.out.Want.Link != 0 {
			d.Wants = append(d.Wants, a.out.Want)
		}
		if a.out.Renew {
			d.Renew = append(d.Renew, spec.Spec.IPs...)
		}
	}
	if r.seen.Stored { // the assignments on disk may be older than an address
		d.Spare = func(ip netip.Addr) bool { return !slices.Contains(known, ip) }
	}
	return d
}

// renewAll gives the next daemon as much time as possible. It adds no address, because the daemon may have stalled.
func (r *run) renewAll(ctx context.Context) {
	r.applying.Lock()
	defer r.applying.Unlock()
	if len(r.desired.Wants) == 0 {
		return
	}
	if err := r.cfg.Host.Renew(ctx, r.desired.Wants); err != nil {
		r.cfg.Logger.Warn("cannot renew the floating IPs", "err", err)
	}
}

// Diff returns the changes that a pass would make now. ok is false if the node has no input yet.
func (l *Loop) Diff(ctx context.Context) (lines []string, ok bool, err error) {
	l.applying.Lock()
	defer l.applying.Unlock()
	l.mu.Lock()
	d, ok := l.desired, l.world != nil
	l.mu.Unlock()
	if !ok {
		return nil, false, nil
	}
	ctx, changes := plan.Dry(ctx)
	_, err = l.cfg.Host.Apply(ctx, d)
	return differences(changes), true, err
}

// differences returns the lines of a plan, without the elements that the kernel adds by itself.
func differences(p *plan.Plan) []string {
	return slices.DeleteFunc(p.Lines(), func(line string) bool {
		return strings.HasPrefix(line, "- element ") && strings.Contains(line, floatingkernel.MutedSets)
	})
}

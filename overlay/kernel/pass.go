package kernel

import (
	"context"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/overlay"
)

const (
	// passes bounds how often a look reads the state again. If a device had to be created again, its entries are
	// missing, too.
	passes = 3
	// fullLook is the interval at which the networks are read even without a sign of a change. Each node adds entries,
	// so a large cluster waits fullLookPerNode for each, up to mostFullLook.
	fullLook        = 30 * time.Second
	fullLookPerNode = time.Second
	mostFullLook    = 5 * time.Minute
	// ensureEvery is the longest time for which passes with a cause skip the settings, which have no events.
	ensureEvery = 4 * time.Second
	// mostNamed is the number of networks up to which each is read by itself. The kernel goes through the neighbours of
	// all networks for each.
	mostNamed = 32
)

// reconcileNetworks applies the difference to the last state, and reads the networks that kernel events have named. It
// reads everything if it cannot rely on the last state, or finds a fault.
func (f *Fabric) reconcileNetworks(ctx context.Context, d overlay.Desired) (ops []overlay.Op, err error) {
	if plan.From(ctx).IsDry() {
		return f.look(ctx, d)
	}
	applied := f.applied
	f.applied = nil
	named, heard := f.cfg.Events()
	var was, is overlay.Desired
	lookEvery := min(max(fullLook, fullLookPerNode*time.Duration(len(d.Members))), mostFullLook)
	ok := !f.cfg.Dirty() && applied != nil && time.Since(f.looked) < lookEvery && len(named) <= mostNamed
	if ok {
		was, is, ok = overlay.StepWithNodes(*applied, d)
	}
	if ok {
		ops, err = f.step(ctx, d, was, is, heard)
	}
	if err = wrap(err); err == nil && (!ok || heard && !f.intact(ctx, d, named)) {
		var more []overlay.Op
		more, err = f.look(ctx, d)
		ops = append(ops, more...)
	}
	if err == nil {
		f.applied = &d
	}
	return ops, err
}

// step applies the difference between was and is without reading the networks. heard means that there have been kernel
// events. A pass without either cause is a regular one, and checks all but the networks.
func (f *Fabric) step(ctx context.Context, d, was, is overlay.Desired, heard bool) (ops []overlay.Op, err error) {
	nodesDiffer := overlay.NodesDiffer(was, is)
	changed := nodesDiffer || len(was.Networks)+len(is.Networks) > 0
	if !changed && !heard || time.Since(f.ensured) > ensureEvery {
		_, err = f.ensure(ctx, d, false)
	}
	if err != nil || !changed {
		return nil, err
	}
	c, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	defer c.close()
	sameVNI := func(a, b overlay.Network) bool { return a.VNI == b.VNI }
	if nodesDiffer || !slices.EqualFunc(was.Networks, is.Networks, sameVNI) { // first, because the tables are guards
		if err = f.ensureTables(ctx, c, d); err == nil && wantsIPv6(is) {
			err = forwardIPv6(c.host)
		}
		if err != nil {
			return nil, err
		}
	}
	have := c.possible(was.Objects())
	ops = overlay.Diff(have, c.possible(is.Objects()))
	note(c.plan, ops)
	hasEndpoints := func(n overlay.Network) bool { return len(n.Remotes)+len(n.Locals) > 0 }
	if slices.ContainsFunc(was.Networks, hasEndpoints) { // they go or change
		f.written.forget()
	}
	c.written = &f.written
	return ops, c.perform(is, have, ops)
}

// perform applies the operations and announces addresses that have moved. d has at least their networks.
func (c *conns) perform(d overlay.Desired, have []overlay.Object, ops []overlay.Op) error {
	apply := func() error { return c.apply(ops) }
	if err := c.fabric.Quietly(func() error { return c.host.Quietly(apply) }); err != nil {
		return err
	}
	if slices.ContainsFunc(ops, func(op overlay.Op) bool { return op.Kind == overlay.KindDevices && !op.Remove }) {
		if err := c.fabric.Sysctls(bridgeSysctls(d)); err != nil {
			return err
		}
	}
	return c.announce(d, overlay.Moved(have, ops))
}

// look reads the current state and applies the differences to d.
func (f *Fabric) look(ctx context.Context, d overlay.Desired) ([]overlay.Op, error) {
	began := time.Now()
	if !plan.From(ctx).IsDry() {
		f.written.forget()
	}
	if there, err := f.ensure(ctx, d, true); err != nil || !there {
		return nil, wrap(err)
	}
	c, err := f.open(ctx)
	if err != nil {
		return nil, wrap(err)
	}
	defer c.close()
	want := c.possible(d.Objects())
	var done []overlay.Op
	for pass := range passes {
		if pass > 0 || len(c.plan.Lines()) > 0 { // the plan already has changes that have been applied
			began = time.Now()
		}
		if !c.plan.IsDry() {
			f.looked = began
		}
		have, stray, err := c.observe()
		if err != nil {
			return done, wrap(err)
		}
		ops := overlay.Diff(have, want)
		if len(ops) == 0 && stray.none() {
			return done, nil
		}
		note(c.plan, ops)
		if c.plan.IsDry() {
			return nil, c.removeStrays(stray)
		}
		if err := c.perform(d, have, ops); err != nil {
			return done, wrap(err)
		}
		if err := c.removeStrays(stray); err != nil {
			return done, wrap(err)
		}
		done = append(done, ops...)
	}
	return done, nil
}

// intact reads some networks, and reports whether they and the tables are as d says. Our own changes cause most events,
// so they usually are. After an error it returns false: a device may just have gone, and a look reports other errors.
func (f *Fabric) intact(ctx context.Context, d overlay.Desired, networks []swarmnet.VNI) bool {
	c, err := f.open(ctx)
	if err != nil {
		return false
	}
	defer c.close()
	all := d.Networks
	d.Networks = nil
	for _, n := range all {
		if slices.Contains(networks, n.VNI) {
			d.Networks = append(d.Networks, n)
		}
	}
	want := slices.DeleteFunc(d.Objects(), func(o overlay.Object) bool { return o.Kind == overlay.KindHostRoute })
	have, err := c.observeSome(networks)
	if err != nil || len(overlay.Diff(have, c.possible(want))) > 0 {
		return false
	}
	set, err := nl.SysctlsAre(c.fabric.NS(), bridgeSysctls(d))
	return set && err == nil && f.tablesIntact(ctx, c)
}

// possible returns the objects that this kernel supports. Without IPv6, the IPv4 objects are still created. If only
// the host has disabled it, only the host's routes are left out.
func (c *conns) possible(all []overlay.Object) []overlay.Object {
	inFabric := c.fabric.HasIPv6()
	if inFabric && c.host.HasIPv6() {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(o overlay.Object) bool {
		six := o.Prefix.Addr().Is6() || o.Addr.Is6()
		return six && (!inFabric || o.Kind == overlay.KindHostRoute)
	})
}

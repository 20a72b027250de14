package kernel

import (
	"context"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

const (
	// maxRepairRounds bounds how often readAndRepair reads the state. One round may not suffice: if a device had to be
	// created again, its entries are missing, too.
	maxRepairRounds = 3
	// All networks are read at an interval, even without a sign of a change. Each node adds entries, so the interval is
	// fullReadIntervalPerNode times the number of nodes, within these bounds.
	minFullReadInterval     = 30 * time.Second
	fullReadIntervalPerNode = time.Second
	maxFullReadInterval     = 5 * time.Minute
	// baseCheckInterval limits how often changes and kernel events cause ensureBase. The base is everything but the
	// networks: the namespace, its link to the host, sysctls and nftables. It must be polled, because sysctls have no
	// events.
	baseCheckInterval = 4 * time.Second
	// maxNamedNetworks is the largest number of networks from kernel events that are read one by one. With more, a full
	// read is used, because the kernel goes through the neighbours of all networks for each single read.
	maxNamedNetworks = 32
)

// The values of ensureBase's parameter fullRead. A full read includes the host's routing rules.
const withFullRead, withoutFullRead = true, false

// reconcileNetworks applies the difference to the last state, and reads the networks that kernel events have named. It
// reads everything if it cannot rely on the last state, or finds a fault.
func (f *Fabric) reconcileNetworks(ctx context.Context, d overlay.Desired) (ops []overlay.Op, err error) {
	if plan.From(ctx).IsDry() {
		return f.readAndRepair(ctx, d)
	}
	applied := f.applied
	f.applied = nil // after an error, the next pass does a full read
	namedNetworks, hasEvents := f.cfg.Events()
	dirty := f.cfg.Dirty() // anything may have changed, not only namedNetworks
	fullReadDue := time.Since(f.lastFullRead) >= fullReadInterval(len(d.Members)) || plan.From(ctx).IsThorough()
	useDelta := !dirty && applied != nil && !fullReadDue && len(namedNetworks) <= maxNamedNetworks

	var before, after overlay.Desired
	if useDelta { // reduce both states to what differs; not every change can be expressed that way
		before, after, useDelta = overlay.StepWithNodes(*applied, d)
	}
	needsFullRead := !useDelta
	if useDelta {
		ops, err = f.applyDelta(ctx, d, before, after, hasEvents)
		if err != nil {
			return ops, wrapFabricErr(err)
		}
		needsFullRead = hasEvents && !f.areNetworksIntact(ctx, d, namedNetworks)
	}
	if needsFullRead {
		repairs, err := f.readAndRepair(ctx, d)
		ops = append(ops, repairs...)
		if err != nil {
			return ops, err
		}
	}
	f.applied = &d
	return ops, nil
}

func fullReadInterval(nodes int) time.Duration {
	return min(max(minFullReadInterval, fullReadIntervalPerNode*time.Duration(nodes)), maxFullReadInterval)
}

// applyDelta applies the difference between before and after without reading the networks. These two have only the
// networks and endpoints that differ; d is the whole desired state. hasEvents means that there have been kernel events.
// A pass with neither a difference nor events is a periodic one, and checks everything but the networks.
func (f *Fabric) applyDelta(ctx context.Context, d, before, after overlay.Desired, hasEvents bool) (
	ops []overlay.Op, err error,
) {
	nodesDiffer := overlay.NodesDiffer(before, after)
	changed := nodesDiffer || len(before.Networks)+len(after.Networks) > 0
	isPeriodic := !changed && !hasEvents
	if isPeriodic || time.Since(f.baseEnsuredAt) > baseCheckInterval {
		_, err = f.ensureBase(ctx, d, withoutFullRead)
	}
	if err != nil || !changed {
		return nil, err
	}
	c, err := f.openConns(ctx)
	if err != nil {
		return nil, err
	}
	defer c.close()
	sameVNI := func(a, b overlay.Network) bool { return a.VNI == b.VNI }
	tablesDiffer := nodesDiffer || !slices.EqualFunc(before.Networks, after.Networks, sameVNI)
	if tablesDiffer && len(f.sourcePrefixes) > 0 { // each node-local network has routing rules
		if err := f.syncSourceRules(c, d); err != nil {
			return nil, err
		}
	}
	if tablesDiffer { // the tables come first, because they guard the devices that the delta creates
		if err := f.ensureTables(ctx, c, d); err != nil {
			return nil, err
		}
	}
	have := c.supportedObjects(before.Objects())
	ops = overlay.Diff(have, c.supportedObjects(after.Objects()))
	addOpsToPlan(c.plan, ops)
	// f.written records the entries that we add, so that their kernel events can be ignored.
	hasEndpoints := func(n overlay.Network) bool { return len(n.Remotes)+len(n.Locals) > 0 }
	if slices.ContainsFunc(before.Networks, hasEndpoints) { // these are removed or changed, so their entries may be stale
		f.written.reset()
	}
	c.written = &f.written
	return ops, c.applyAndAnnounce(after, have, ops)
}

// applyAndAnnounce applies ops to the objects in have, and announces the addresses that have moved. d has at least the
// networks of ops. The caller adds ops to the plan.
func (c *conns) applyAndAnnounce(d overlay.Desired, have []overlay.Object, ops []overlay.Op) error {
	// Quietly keeps both connections from adding the changes to the plan a second time.
	apply := func() error { return c.applyOps(ops) }
	if err := c.fabric.Quietly(func() error { return c.host.Quietly(apply) }); err != nil {
		return err
	}
	addsDevices := func(op overlay.Op) bool { return op.Kind == overlay.KindDevices && !op.Remove }
	if slices.ContainsFunc(ops, addsDevices) {
		if err := c.fabric.Sysctls(bridgeSysctls(d)); err != nil {
			return err
		}
	}
	return c.announceMoves(d, overlay.Moved(have, ops))
}

// readAndRepair does a full read of the kernel's state, and changes it to d.
func (f *Fabric) readAndRepair(ctx context.Context, d overlay.Desired) ([]overlay.Op, error) {
	began := time.Now()
	if !plan.From(ctx).IsDry() {
		f.written.reset()
	}
	if exists, err := f.ensureBase(ctx, d, withFullRead); err != nil || !exists {
		return nil, wrapFabricErr(err)
	}
	c, err := f.openConns(ctx)
	if err != nil {
		return nil, wrapFabricErr(err)
	}
	defer c.close()
	want := c.supportedObjects(d.Objects())
	var done []overlay.Op
	for round := range maxRepairRounds {
		// Fabric.Looked reports lastFullRead as a time at which the state was correct. So it must be after the changes
		// of this pass.
		hasMadeChanges := round > 0 || len(c.plan.Lines()) > 0
		if hasMadeChanges {
			began = time.Now()
		}
		if !c.plan.IsDry() {
			f.lastFullRead = began
		}
		have, stray, err := c.observe()
		if err != nil {
			return done, wrapFabricErr(err)
		}
		ops := overlay.Diff(have, want)
		if len(ops) == 0 && stray.isEmpty() {
			return done, nil
		}
		addOpsToPlan(c.plan, ops)
		if c.plan.IsDry() {
			return nil, c.repairStrays(stray) // a dry connection only adds them to the plan
		}
		if err := c.applyAndAnnounce(d, have, ops); err != nil {
			return done, wrapFabricErr(err)
		}
		if err := c.repairStrays(stray); err != nil {
			return done, wrapFabricErr(err)
		}
		done = append(done, ops...)
	}
	return done, nil
}

// areNetworksIntact reads some networks, and reports whether they and the tables are as d says. Our own changes cause
// most events, so they usually are. After an error it returns false: a device may just have gone, and the full read
// that follows reports other errors.
func (f *Fabric) areNetworksIntact(ctx context.Context, d overlay.Desired, networks []model.VNI) bool {
	c, err := f.openConns(ctx)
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
	have, err := c.observeNetworks(networks)
	if err != nil || len(overlay.Diff(have, c.supportedObjects(want))) > 0 {
		return false
	}
	sysctlsSet, err := nl.SysctlsAre(c.fabric.NS(), bridgeSysctls(d))
	return sysctlsSet && err == nil && f.areTablesIntact(ctx, c)
}

// supportedObjects returns the objects that this kernel supports. Without IPv6, the IPv4 objects are still created. If
// only the host has disabled it, only the host's routes are left out.
func (c *conns) supportedObjects(all []overlay.Object) []overlay.Object {
	fabricHasIPv6 := c.fabric.HasIPv6()
	if fabricHasIPv6 && c.host.HasIPv6() {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(o overlay.Object) bool {
		isIPv6 := o.Prefix.Addr().Is6() || o.Addr.Is6()
		return isIPv6 && (!fabricHasIPv6 || o.Kind == overlay.KindHostRoute)
	})
}

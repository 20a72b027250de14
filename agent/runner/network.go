package runner

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/reconcile"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/fielddiff"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// desiredNetwork is the desired state of a sandbox's network namespace. The runner raises version with each change, so
// the loop compares only that number.
type desiredNetwork struct {
	version uint64
	sandbox overlay.Sandbox
	vips    ingress.VIPs
	gone    ingress.Gone // addresses that are no longer in use, to which it refuses connections
	filter  *policy.Filter
}

func networkOf(t desired.Task, version uint64) desiredNetwork {
	return desiredNetwork{version, t.Sandbox, t.VIPs, t.Gone, t.Filter}
}

func (w desiredNetwork) differences(o desiredNetwork) []string {
	return slices.Concat(fielddiff.Paths("Sandbox", w.sandbox, o.sandbox), fielddiff.Paths("VIPs", w.vips, o.vips),
		fielddiff.Paths("Gone", w.gone, o.gone), fielddiff.Paths("Filter", w.filter, o.filter))
}

// sandboxNetwork keeps the network namespace of a sandbox in its desired state. It has a reconcile loop, which calls
// apply for each pass.
type sandboxNetwork struct {
	runners       *Runners
	cfg           Config
	loop          *reconcile.Loop[desiredNetwork]
	cancel        context.CancelFunc
	ended         chan struct{}
	wanted        atomic.Pointer[desiredNetwork]
	wantedChanged chan struct{} // wanted has been set

	stale         atomic.Bool    // the sandbox or the fabric has changed since the last check
	applied       desiredNetwork // the last state that was applied
	ensuredAt     time.Time      // when Sandboxes.Ensure last succeeded; zero: never, or the last rewiring has failed
	announcedAt   time.Time      // when its addresses were last announced on its LANs
	updatedAt     time.Time      // the end of the last pass that applied a new version
	converged     bool           // the last full check and all passes since have changed nothing
	refusesNone   bool           // the sandbox is known to refuse no addresses
	appliedFilter *policy.Filter // the filter that the sandbox has, if filterKnown is set
	filterKnown   bool
	appliedAt     *atomic.Int64 // points to runner.appliedAt: kernel events from before that time are ignored

	mu           sync.Mutex
	failingSince time.Time // time of the first failure in a row
	lastErr      error
}

// newSandboxNetwork starts a loop for a sandbox. changed is called when the sandbox first exists, and when the passes
// begin or cease to fail. partName is its name in reports of drift.
func newSandboxNetwork(ctx context.Context, runners *Runners, id model.TaskID, partName string,
	appliedAt *atomic.Int64, changed func()) *sandboxNetwork {
	ctx, cancel := context.WithCancel(ctx)
	n := &sandboxNetwork{
		runners: runners, cfg: runners.cfg, cancel: cancel, ended: make(chan struct{}), appliedAt: appliedAt,
	}
	n.wantedChanged = make(chan struct{}, 1)
	var wrongCache func([]string)
	if n.cfg.WrongCache != nil {
		wrongCache = n.cfg.WrongCache(partName, id)
	}
	var previous reconcile.Status
	n.loop = reconcile.New(reconcile.Config[desiredNetwork]{
		Name: "sandbox " + model.ShortID(id), Apply: n.apply, Slot: n.acquirePassSlot,
		Equal:  func(a, b desiredNetwork) bool { return a.version == b.version },
		Resync: n.cfg.Resync, Drift: n.cfg.Node.Drift(partName, id), Durations: n.cfg.Durations, Logger: n.cfg.Logger,
		Differences: desiredNetwork.differences, WrongCache: wrongCache,
		Done: func(st reconcile.Status) {
			n.recordResult(st.Err)
			firstApplied := st.Applied != 0 && previous.Applied == 0
			failingChanged := (st.Err == nil) != (previous.Err == nil)
			if firstApplied || failingChanged {
				changed()
			}
			previous = st
			n.cfg.Node.Acknowledge() // the node's acknowledgement of a revision may have waited for this pass
		},
	})
	go func() {
		defer close(n.ended)
		_ = n.loop.Run(ctx) // it returns no error
	}()
	return n
}

// fullCheckInterval returns the interval at which a sandbox is checked even without events. What the kernel sends no
// events for is not left that long: apply reads it at each resync. The interval grows with the number of tasks, because
// these checks would be half of an idle daemon's work.
func (rs *Runners) fullCheckInterval() time.Duration {
	const minInterval, perTask, maxInterval = 30 * time.Second, 2 * time.Second, 5 * time.Minute
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return min(max(minInterval, perTask*time.Duration(len(rs.byTask))), maxInterval)
}

// apply is one pass: it updates the namespace, its filter of clients, and then its load balancing. Most passes apply
// only the differences to the last version. A full check also compares every object with the kernel.
func (n *sandboxNetwork) apply(ctx context.Context, want desiredNetwork) error {
	sandboxes, p := n.cfg.Sandboxes, plan.From(ctx)
	// The egress policy comes before all else, because a workload with NET_ADMIN can make the other steps fail.
	if n.cfg.Restrict != nil {
		if err := n.cfg.Restrict(ctx, want.sandbox); err != nil {
			return err
		}
	}
	if p.IsDry() {
		return n.applyDry(ctx, want)
	}
	ignoreEventsUntil := time.Now()
	// The kernel sends no events for some settings of a namespace. intact means that these are unchanged.
	exists, intact := sandboxes.There(want.sandbox.Name)
	if !exists {
		n.restoreNamespace(ctx, want.sandbox.Name)
	} else {
		n.announceOnLAN(want.sandbox)
		n.recordTunnel(want.sandbox)
	}
	isNewVersion := n.applied.version != want.version
	fullCheck, postponed := n.decideFullCheck(intact, isNewVersion)
	fullCheck = fullCheck || p.IsThorough()
	if postponed {
		defer n.loop.Kick() // asks for another pass, which makes up for the check
	}
	if !fullCheck && !isNewVersion {
		// Nothing has changed, unless the balancer's objects have drifted.
		if n.cfg.Balancer.Told() { // a kernel event would have reported that; IPVS has none, and is polled below
			return nil
		}
		return n.cfg.Balancer.VIPs(ctx, sandboxes.Path(want.sandbox.Name), want.vips)
	}
	if fullCheck && want.filter != nil {
		n.filterKnown = false // makes applyFilter compare it with the kernel
	}
	// The filter precedes the interfaces: a new interface must not be unfiltered, and a broken one must not delay it.
	if exists {
		if err := n.applyFilter(ctx, want); err != nil {
			return err
		}
	}
	rewire := fullCheck || !reflect.DeepEqual(n.applied.sandbox, want.sandbox)
	if rewire {
		if err := n.ensureInterfaces(ctx, want.sandbox); err != nil {
			return err
		}
	}
	if err := n.applyFilter(ctx, want); err != nil { // for a namespace that has just been created
		return err
	}
	// This precedes the virtual addresses, because a new backend may have an address that was refused until now.
	if err := n.refuseGoneAddrs(ctx, want); err != nil {
		return err
	}
	if err := n.cfg.Balancer.VIPs(ctx, sandboxes.Path(want.sandbox.Name), want.vips); err != nil {
		return err
	}
	if rewire || n.applied.needsConntrack() != want.needsConntrack() {
		n.enableConnectionCounts(ctx, want)
	}
	if isNewVersion {
		n.updatedAt = time.Now()
	}
	changed := len(p.Lines()) > 0 // p has a line for each change that this pass has made
	n.applied = want
	n.converged = !changed && (fullCheck || n.converged)
	// A pass that changes the kernel causes events, which are ignored by moving appliedAt to its end. That may hide
	// another program's change. But converged is false then, so the next pass is a full check and finds it.
	if changed {
		ignoreEventsUntil = time.Now()
	}
	n.appliedAt.Store(ignoreEventsUntil.UnixNano())
	return nil
}

// decideFullCheck reports whether this pass must compare all objects of the sandbox with the kernel. postponed means
// that the check must wait, because the node is starting as many tasks at once as it allows (see slots.go). The pass
// then only applies the new version.
func (n *sandboxNetwork) decideFullCheck(intact, isNewVersion bool) (fullCheck, postponed bool) {
	age := time.Since(n.ensuredAt)
	recentlyChecked := intact && n.loop.Status().Failures == 0 && age < busyCheckInterval
	if recentlyChecked && isNewVersion && n.areStartSlotsFull() && !n.isUpdateUrgent() {
		return false, true
	}
	// After a full check without differences, a kernel event reports the next change. Hears is false while the
	// agent does not receive such events.
	mayHaveDrifted := n.stale.Swap(false) || !n.converged || !n.cfg.Hears()
	return mayHaveDrifted || age > n.runners.fullCheckInterval() || !intact, false
}

// ensureInterfaces creates or corrects the namespace with its interfaces and routes. Node.Given stores the addresses
// that drivers have assigned, even after an error.
func (n *sandboxNetwork) ensureInterfaces(ctx context.Context, s overlay.Sandbox) error {
	n.ensuredAt, n.converged = time.Time{}, false
	given, err := n.cfg.Sandboxes.Ensure(ctx, s)
	if storeErr := n.cfg.Node.Given(model.TaskID(s.Name), given); err == nil {
		err = storeErr
	}
	if err != nil {
		return err
	}
	// If the workload has brought up a VPN tunnel meanwhile, keep its sidecars' packets from bypassing that.
	if err := n.armLateKillSwitch(s); err != nil {
		return err
	}
	n.ensuredAt = time.Now()
	return nil
}

// applyDry is apply for a dry run, which only lists the differences. It checks everything, and remembers nothing.
func (n *sandboxNetwork) applyDry(ctx context.Context, want desiredNetwork) error {
	sandboxes := n.cfg.Sandboxes
	_, err := sandboxes.Ensure(ctx, want.sandbox)
	if exists, _ := sandboxes.There(want.sandbox.Name); err != nil || !exists {
		return err
	}
	if err := sandboxes.Filter(ctx, want.sandbox.Name, want.filter); err != nil {
		return err
	}
	n.enableConnectionCounts(ctx, want)
	if err := n.cfg.Balancer.Refuse(ctx, sandboxes.Path(want.sandbox.Name), want.gone); err != nil {
		return err
	}
	return n.cfg.Balancer.VIPs(ctx, sandboxes.Path(want.sandbox.Name), want.vips)
}

// needsConntrack reports whether the sandbox has a table that needs conntrack.
func (w desiredNetwork) needsConntrack() bool { return len(w.vips) > 0 || w.filter != nil }

func (n *sandboxNetwork) enableConnectionCounts(ctx context.Context, want desiredNetwork) {
	if n.cfg.Count != nil {
		n.cfg.Count(ctx, want.sandbox, want.needsConntrack())
	}
}

// applyFilter applies the policy, unless the sandbox is known to have it.
func (n *sandboxNetwork) applyFilter(ctx context.Context, want desiredNetwork) error {
	if n.filterKnown && n.appliedFilter.Equal(want.filter) {
		return nil
	}
	err := n.cfg.Sandboxes.Filter(ctx, want.sandbox.Name, want.filter)
	n.appliedFilter, n.filterKnown = want.filter, err == nil
	n.converged = n.converged && err == nil
	return err
}

// refuseGoneAddrs makes the sandbox refuse connections to addresses that are no longer in use. Usually there are none,
// and the kernel is not asked.
func (n *sandboxNetwork) refuseGoneAddrs(ctx context.Context, want desiredNetwork) error {
	none := len(want.gone.Addrs) == 0
	if none && n.refusesNone {
		return nil
	}
	err := n.cfg.Balancer.Refuse(ctx, n.cfg.Sandboxes.Path(want.sandbox.Name), want.gone)
	n.refusesNone = none && err == nil
	return err
}

// restoreNamespace gives the namespace of a sandbox its name again after it was unmounted. A new namespace instead
// would leave the running workload without a network.
func (n *sandboxNetwork) restoreNamespace(ctx context.Context, name string) {
	id := model.TaskID(name)
	if st := n.cfg.Executor.Status(id); st.Phase != executor.Starting && st.Phase != executor.Running {
		return
	}
	// The workload's shim holds the resolver's sockets, and a socket leads to its namespace.
	socks, err := n.cfg.Executor.Sockets(id)
	if err == nil {
		defer socks.Close()
		err = n.cfg.Sandboxes.Restore(ctx, name, socks)
	}
	if err != nil {
		n.cfg.Logger.Warn("what runs in a sandbox loses its network: its namespace cannot be found again", "sandbox", model.ShortID(id), "err", err)
	}
}

// refresh makes the loop check the sandbox now.
func (n *sandboxNetwork) refresh() {
	n.stale.Store(true)
	n.loop.Kick()
}

// set replaces the desired state and returns its number in the loop.
func (n *sandboxNetwork) set(want desiredNetwork) uint64 {
	n.wanted.Store(&want)
	defer wake.Up(n.wantedChanged)
	return n.loop.Set(want)
}

// recordResult stores the result of a pass, for the method state.
func (n *sandboxNetwork) recordResult(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil && n.lastErr == nil {
		n.failingSince = time.Now()
	}
	n.lastErr = err
}

// state reports whether the sandbox exists. If not, it returns the reason and the time since the first failure.
func (n *sandboxNetwork) state() (exists bool, failingFor time.Duration, why error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lastErr != nil {
		failingFor = time.Since(n.failingSince)
	}
	return n.loop.Status().Applied != 0, failingFor, n.lastErr
}

// stop stops the loop. The namespace stays. n may be nil.
func (n *sandboxNetwork) stop() {
	if n != nil {
		n.cancel()
		<-n.ended
	}
}

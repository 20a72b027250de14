package runner

import (
	"context"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/reconcile"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/policy"
)

// netWant is the desired state of a sandbox's network namespace. change is another number whenever it has changed, so
// that only the runner compares the states.
type netWant struct {
	change  uint64
	sandbox desired.Sandbox
	vips    ingress.VIPs
	gone    ingress.Gone
	filter  *policy.Filter
}

// network keeps the network namespace of a sandbox in its desired state.
type network struct {
	all    *Runners
	cfg    Config
	loop   *reconcile.Loop[netWant]
	cancel context.CancelFunc
	ended  chan struct{}
	wanted atomic.Pointer[netWant]
	news   chan struct{} // wanted has been set

	stale       atomic.Bool // the sandbox or the fabric has changed since the last check
	ensured     netWant     // the last state that was applied, at ensuredAt
	ensuredAt   time.Time
	announcedAt time.Time
	updatedAt   time.Time      // the end of the last pass with another state
	quiet       bool           // no pass has changed anything since the last check of everything
	refusesNone bool           // the sandbox is known to refuse no addresses
	filtered    *policy.Filter // the filter that the sandbox has, if filterKnown is set
	filterKnown bool
	appliedAt   *atomic.Int64

	mu     sync.Mutex
	since  time.Time // time of the first failure in a row
	lately error
}

// newNetwork starts a loop for a sandbox. changed is called after each attempt that changes the result of state.
func newNetwork(ctx context.Context, all *Runners, id swarmnet.TaskID, label string, appliedAt *atomic.Int64, changed func()) *network {
	ctx, cancel := context.WithCancel(ctx)
	n := &network{all: all, cfg: all.cfg, cancel: cancel, ended: make(chan struct{}), appliedAt: appliedAt}
	n.news = make(chan struct{}, 1)
	var was reconcile.Status
	n.loop = reconcile.New(reconcile.Config[netWant]{
		Name: "sandbox " + swarmnet.ShortID(id), Apply: n.apply, Slot: n.slot, Equal: func(a, b netWant) bool { return a.change == b.change },
		Resync: n.cfg.Resync, Drift: n.cfg.Node.Drift(label, id), Durations: n.cfg.Durations, Logger: n.cfg.Logger,
		Done: func(st reconcile.Status) {
			n.note(st.Err)
			if st.Applied != 0 && was.Applied == 0 || (st.Err == nil) != (was.Err == nil) {
				changed()
			}
			was = st
			n.cfg.Node.Acknowledge()
		},
	})
	go func() {
		defer close(n.ended)
		_ = n.loop.Run(ctx) // it returns no error
	}()
	return n
}

// fullLook returns the interval at which a sandbox is checked even without events. Objects without events are checked
// more often. The interval grows with the number of tasks, because these checks would be half of an idle daemon's work.
func (rs *Runners) fullLook() time.Duration {
	const least, perTask, most = 30 * time.Second, 2 * time.Second, 5 * time.Minute
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return min(max(least, perTask*time.Duration(len(rs.all))), most)
}

// apply updates the namespace and then its load balancing. After a check without differences, events report the next
// change (see kernelwatch).
func (n *network) apply(ctx context.Context, w netWant) error {
	sandboxes, p := n.cfg.Sandboxes, plan.From(ctx)
	if n.cfg.Restrict != nil { // first, because a workload with NET_ADMIN can make the other steps fail
		if err := n.cfg.Restrict(ctx, w.sandbox); err != nil {
			return err
		}
	}
	if p.IsDry() {
		_, err := sandboxes.Ensure(ctx, w.sandbox)
		if there, _ := sandboxes.There(w.sandbox.Name); err != nil || !there {
			return err
		}
		if err := sandboxes.Filter(ctx, w.sandbox.Name, w.filter); err != nil {
			return err
		}
		n.count(ctx, w)
		if err := n.cfg.Balancer.Refuse(ctx, sandboxes.Path(w.sandbox.Name), w.gone); err != nil {
			return err
		}
		return n.cfg.Balancer.VIPs(ctx, sandboxes.Path(w.sandbox.Name), w.vips)
	}
	began := time.Now()
	there, intact := sandboxes.There(w.sandbox.Name)
	if !there {
		n.restore(ctx, w.sandbox.Name)
	} else {
		n.announce(w.sandbox)
	}
	age := time.Since(n.ensuredAt)
	sound, full := intact && n.loop.Status().Failures == 0, false
	if sound && age < checkEvery && n.ensured.change != w.change && n.crowded() && !n.urgent() {
		defer n.loop.Kick() // only the backends for now: the check waits behind the starts
	} else {
		full = n.stale.Swap(false) || !n.quiet || !n.cfg.Hears() || age > n.all.fullLook() || !intact
	}
	if !full && n.ensured.change == w.change {
		if n.cfg.Balancer.Told() {
			return nil
		}
		return n.cfg.Balancer.VIPs(ctx, sandboxes.Path(w.sandbox.Name), w.vips)
	}
	if full && w.filter != nil {
		n.filterKnown = false
	}
	if there { // first, because a new interface needs the filter, and a broken one must not delay it
		if err := n.filter(ctx, w); err != nil {
			return err
		}
	}
	rewire := full || !reflect.DeepEqual(n.ensured.sandbox, w.sandbox)
	if rewire {
		n.ensuredAt, n.quiet = time.Time{}, false
		given, err := sandboxes.Ensure(ctx, w.sandbox)
		if rerr := n.cfg.Node.Given(swarmnet.TaskID(w.sandbox.Name), given); err == nil {
			err = rerr
		}
		if err != nil {
			return err
		}
		if err := n.armLate(w.sandbox); err != nil {
			return err
		}
		n.ensuredAt = time.Now()
	}
	if err := n.filter(ctx, w); err != nil {
		return err
	}
	if err := n.refuse(ctx, w); err != nil { // first, because a new backend may have an address that had gone
		return err
	}
	if err := n.cfg.Balancer.VIPs(ctx, sandboxes.Path(w.sandbox.Name), w.vips); err != nil {
		return err
	}
	if rewire || n.ensured.tracked() != w.tracked() {
		n.count(ctx, w)
	}
	if n.ensured.change != w.change {
		n.updatedAt = time.Now()
	}
	changed := len(p.Lines()) > 0
	n.ensured, n.quiet = w, !changed && (full || n.quiet)
	if changed { // the next events are caused by our own changes; the next pass finds all others
		began = time.Now()
	}
	n.appliedAt.Store(began.UnixNano())
	return nil
}

// tracked reports whether the sandbox has a table that needs conntrack.
func (w netWant) tracked() bool { return len(w.vips) > 0 || w.filter != nil }

func (n *network) count(ctx context.Context, w netWant) {
	if n.cfg.Count != nil {
		n.cfg.Count(ctx, w.sandbox, w.tracked())
	}
}

// filter applies the policy, unless the sandbox is known to have it.
func (n *network) filter(ctx context.Context, w netWant) error {
	if n.filterKnown && n.filtered.Equal(w.filter) {
		return nil
	}
	err := n.cfg.Sandboxes.Filter(ctx, w.sandbox.Name, w.filter)
	n.filtered, n.filterKnown = w.filter, err == nil
	n.quiet = n.quiet && err == nil
	return err
}

// refuse applies the addresses that have gone. Usually there are none, and the kernel is not asked.
func (n *network) refuse(ctx context.Context, w netWant) error {
	none := len(w.gone.Addrs) == 0
	if none && n.refusesNone {
		return nil
	}
	err := n.cfg.Balancer.Refuse(ctx, n.cfg.Sandboxes.Path(w.sandbox.Name), w.gone)
	n.refusesNone = none && err == nil
	return err
}

// restore gives the namespace of a sandbox its name again after it was unmounted. A new namespace instead would leave
// the running workload without a network.
func (n *network) restore(ctx context.Context, name string) {
	id := swarmnet.TaskID(name)
	if st := n.cfg.Executor.Status(id); st.Phase != executor.Starting && st.Phase != executor.Running {
		return
	}
	socks, err := n.cfg.Executor.Sockets(id)
	if err == nil {
		defer socks.Close()
		err = n.cfg.Sandboxes.Restore(ctx, name, socks)
	}
	if err != nil {
		n.cfg.Logger.Warn("what runs in a sandbox loses its network: its namespace cannot be found again", "sandbox", swarmnet.ShortID(id), "err", err)
	}
}

// refresh makes the loop check the sandbox now.
func (n *network) refresh() {
	n.stale.Store(true)
	n.loop.Kick()
}

// set replaces the desired state and returns its number in the loop.
func (n *network) set(w netWant) uint64 {
	n.wanted.Store(&w)
	defer wake.Up(n.news)
	return n.loop.Set(w)
}

func (n *network) note(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil && n.lately == nil {
		n.since = time.Now()
	}
	n.lately = err
}

// state reports whether the sandbox exists. If not, it returns the reason and the time since the first failure.
func (n *network) state() (there bool, lasting time.Duration, why error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lately != nil {
		lasting = time.Since(n.since)
	}
	return n.loop.Status().Applied != 0, lasting, n.lately
}

// stop stops the loop. The namespace stays. n may be nil.
func (n *network) stop() {
	if n != nil {
		n.cancel()
		<-n.ended
	}
}

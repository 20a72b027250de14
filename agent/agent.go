package agent

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/agent/kernelwatch"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/reconcile"
	"github.com/swarmnet/swarmnet/agent/runner"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/gossip/member"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/changes"
	"github.com/swarmnet/swarmnet/internal/plan"
	"github.com/swarmnet/swarmnet/internal/pulse"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// resyncEvery is the interval at which the applied state is compared with the kernel. So changes without a kernel event
// are corrected within 5 s.
const resyncEvery = 4 * time.Second

// Agent is one node's agent.
type Agent struct {
	cfg   Config
	parts parts
	key   ed25519.PrivateKey

	session *session.Session
	fabric  *reconcile.Loop[overlay.Desired]
	mesh    *reconcile.Loop[ingress.Mesh]
	ports   portReport
	// firewall runs slow tools such as firewall-cmd. It has its own loop, so that networks do not wait for it.
	firewall *reconcile.Loop[struct{}]
	runners  *runner.Runners
	wake     chan struct{} // an input of plan has changed

	vnis       atomic.Pointer[map[swarmnet.VNI]bool] // of the networks that exist in the fabric
	fabricRate reconcile.Throttle
	// fabricClean is when the last pass without an error read the fabric. Older kernel events are ignored. fabricCost
	// is the duration of a pass and determines the pause between passes. Both are in nanoseconds.
	fabricClean, fabricCost atomic.Int64
	applied                 atomic.Uint64 // the newest revision that has been applied
	lookAgain               atomic.Bool   // plan must read the state of the host, too
	drifts                  drifts
	passes                  passes
	swept                   sync.Once // runs once on an idle node
	cutOff                  cutOffNodes
	failing                 failures
	managerErr              atomic.Pointer[error]  // why the manager on this node does not work
	orphans                 orphans                // used only by plan
	planned                 swarmnet.AssignmentSet // used only by plan: the last result of withGivenUp
	readings                changes.Log            // used only by plan
	planner                 desired.Planner        // used only by plan
	departures              ingress.Departures     // used only by plan
	withoutBridge           int                    // used only by plan: tasks without an address on the bridge network
	keyErr                  error                  // used only by plan: why the WireGuard key is not saved
	pruning                 atomic.Bool
	mtu                     int          // of the underlay, as last read by plan; 0: not read yet
	pathMTU                 atomic.Int64 // the largest packet that reaches every other node; 0: unknown
	toldMTU                 atomic.Int64 // the MTU last reported to the managers; 0: none yet
	routes                  reportedRoutes
	containerd              containerdWatch
	toldLevel               uint32 // the feature level at which describeAtLevel last sent a description

	mu    sync.Mutex
	set   swarmnet.AssignmentSet // the last one that was planned
	epoch uint64                 // the epoch of the gossip's configuration
	live  bool                   // set came from a manager
	acks  []pendingAck           // ordered by revision
}

// New creates an agent. It takes over the workloads that an earlier agent started, whether or not they are still
// assigned.
func New(cfg Config) (*Agent, error) {
	cfg = cfg.withDefaults()
	for _, dir := range []string{cfg.DataDir, cfg.RunDir} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("agent: %w", err)
		}
	}
	var key ed25519.PrivateKey
	if cfg.Dial != nil {
		var err error
		if key, err = gossipKey(cfg.gossipKeyFile()); err != nil {
			return nil, err
		}
	}
	p, err := newParts(cfg, key)
	if err != nil {
		return nil, err
	}
	var a atomic.Pointer[Agent]
	changed := func(id swarmnet.TaskID) {
		if a := a.Load(); a != nil { // until there is an agent, no runner needs to know
			a.runners.WorkloadChanged(id)
		}
	}
	p.executor, err = process.New(process.Config{
		Dir: cfg.tasksDir(), EndedDir: cfg.endedDir(), Changed: changed, Logger: cfg.Logger, Policy: cfg.Workloads,
	})
	if err != nil {
		return nil, fmt.Errorf("agent: take up the running tasks: %w", err)
	}
	a.Store(newAgent(cfg, p, key))
	return a.Load(), nil
}

func newAgent(cfg Config, p parts, key ed25519.PrivateKey) *Agent {
	if p.sweep == nil {
		p.sweep = func() error { return nil }
	}
	if p.firewall == nil {
		p.firewall = func(context.Context) error { return nil }
	}
	if p.dirty == nil {
		p.dirty = newDirtyFlags(p.watcher)
	}
	a := &Agent{
		cfg: cfg, parts: p, key: key,
		wake:    make(chan struct{}, 1),
		orphans: orphans{},
		cutOff:  cutOffNodes{wake: make(chan struct{}, 1), since: map[swarmnet.NodeID]time.Time{}},
	}
	a.runners = runner.New(runner.Config{
		Executor: p.executor, Sandboxes: p.sandboxes, Balancer: p.balancer, Resolver: p.resolver, Gossip: p.gossip, Node: node{a},
		Hears: p.watcher.Hears, Hostname: cfg.Hostname, Resync: cfg.resync, Logger: cfg.Logger,
		Durations: &a.passes.sandboxes, Images: cfg.Workloads.Containers,
	})
	a.session = session.New(session.Config{
		Dial: cfg.Dial, Managers: cfg.Managers, Describe: a.describe, Path: cfg.assignmentsFile(), Diff: a.Diff, Logs: p.executor.Logs, Logger: cfg.Logger,
		Node: cfg.NodeID, Removed: cfg.OnRemoved, Probe: cfg.Probe,
		Trace: a.answerTrace, Drift: a.answerDrift, Key: cfg.DataKey,
	})
	a.planned = a.session.Read().Set // the last one of the previous daemon
	a.fabric = reconcile.New(reconcile.Config[overlay.Desired]{
		Name: "networks", Apply: a.applyFabric, Slot: a.fabricRate.Slot, Equal: overlay.Desired.Equal,
		Resync: cfg.resync, Single: true, Drift: a.driftOf(swarmnet.PartNetworks, ""), Done: a.planAgain(), Logger: cfg.Logger,
		Durations: &a.passes.networks,
	})
	a.mesh = reconcile.New(reconcile.Config[ingress.Mesh]{
		Name: "published ports", Apply: a.applyMesh, Equal: ingress.Mesh.Equal,
		Resync: cfg.resync, Single: true, Drift: a.driftOf(swarmnet.PartPorts, ""), Done: a.planAgain(), Logger: cfg.Logger,
		Durations: &a.passes.ports,
	})
	a.firewall = reconcile.New(reconcile.Config[struct{}]{
		Name:   "the way through other firewalls",
		Apply:  func(ctx context.Context, _ struct{}) error { return a.parts.firewall(ctx) },
		Equal:  func(_, _ struct{}) bool { return true },
		Resync: cfg.resync, Single: true, MinRetry: time.Second,
		Drift: a.driftOf(swarmnet.PartFirewall, ""), Done: a.planAgain(), Logger: cfg.Logger,
		Durations: &a.passes.firewall,
	})
	return a
}

// Run keeps the node in its desired state until ctx ends. Then it releases its resources and changes nothing on the
// host: workloads and the data path go on, and DNS queries wait for the next agent.
func (a *Agent) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	if a.inCluster() {
		g.Go(func() error { return a.session.Run(ctx) })
		g.Go(func() error { return a.probePaths(ctx) })
		g.Go(func() error { return a.probeDisputed(ctx) })
	}
	g.Go(func() error { return a.parts.gossip.Run(ctx) })
	g.Go(func() error { return a.parts.resolver.Run(ctx) })
	g.Go(func() error { return a.fabric.Run(ctx) })
	g.Go(func() error { return a.mesh.Run(ctx) })
	g.Go(func() error { return a.firewall.Run(ctx) })
	g.Go(func() error {
		kernelwatch.Follow(ctx, a.parts.watcher, a.kernelChanged, func() time.Duration { return time.Duration(a.fabricCost.Load()) }, a.cfg.Logger)
		return nil
	})
	g.Go(func() error { return a.plan(ctx) })
	err := g.Wait()
	if e, ok := a.parts.executor.(interface{ Close() }); ok {
		e.Close()
	}
	if f, ok := a.parts.fabric.(interface{ Close() }); ok {
		f.Close()
	}
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	return errors.Join(err, a.parts.balancer.Close())
}

// plan computes the desired state whenever one of its inputs has changed, and passes it to the loops that apply it. It
// returns after the last task's goroutine. A panic does not wait for them: it must end the daemon.
func (a *Agent) plan(ctx context.Context) error {
	var tasks sync.WaitGroup
	a.planUntil(ctx, &tasks)
	tasks.Wait()
	return nil
}

func (a *Agent) planUntil(ctx context.Context, tasks *sync.WaitGroup) {
	resync := time.NewTimer(pulse.In(a.cfg.resync))
	defer resync.Stop()
	defer a.watchOwn()()
	look := true
	var limit reconcile.Throttle
	for {
		began := time.Now()
		due := a.planOnce(ctx, tasks, look)
		a.reportFailures()
		look = false
		limit.Worked(began)
		if _, err := limit.Slot(ctx); err != nil {
			return
		}
		timer := time.NewTimer(time.Until(due))
		if due.IsZero() {
			timer.Stop()
		}
		select {
		case <-ctx.Done():
			return
		case <-a.session.Changed():
		case <-a.parts.gossip.Changed():
		case <-a.wake:
			look = a.lookAgain.Swap(false)
		case <-timer.C:
		case <-resync.C:
			resync.Reset(pulse.In(a.cfg.resync))
			look = true
		}
		timer.Stop()
	}
}

// planOnce computes the desired state from the current inputs. If look is set, it also reads the underlay's MTU and the
// host's routes, and removes objects of ours that are not assigned. It returns the time when the node's own sandboxes
// next change by themselves, or zero.
func (a *Agent) planOnce(ctx context.Context, tasks *sync.WaitGroup, look bool) (due time.Time) {
	r, ok := a.assigned()
	if !ok {
		return due
	}
	look = a.take(r) || look
	if look {
		a.followContainerd(ctx, tasks)
	}
	if look && a.inCluster() {
		a.followRoutes()
		a.rotateKey(r)
	}
	a.bridgeTasks(r)
	own, due := a.own()
	if a.idle(own) {
		a.swept.Do(func() {
			if err := a.parts.sweep(); err != nil {
				a.cfg.Logger.Debug("cannot remove our rules that a saved firewall has restored", "err", err)
			}
		})
		return due
	}
	mtu := a.underlayMTU(look)
	if mtu == 0 {
		return due // the next resync tries again
	}
	set, view := local.Merge(a.withGivenUp(r.Set), own), a.gossipView(r.Set)
	reading := a.readings.Next(set, view)
	want := a.planner.Compute(reading, desired.Local{UnderlayMTU: mtu, PathMTU: int(a.pathMTU.Load()), Stacks: own.Stacks})
	fabric := a.fabric.Set(want.Overlay)
	a.keepVNIs(want.Overlay)
	a.parts.resolver.Update(reading)
	a.departures.Step(reading, time.Now())
	a.assign(ctx, tasks, set, want, look)
	if look && r.Live {
		a.prune(ctx, tasks, want)
		a.PruneParents(ctx)
		a.pruneAttachments(ctx, tasks)
		a.releaseOrphans(ctx, tasks, r.Set)
	}
	vnis := a.vnis.Load()
	if vnis == nil || want.Mesh.VNI != 0 && !(*vnis)[want.Mesh.VNI] || want.Mesh.Twin && !(*vnis)[overlay.TwinVNI] {
		return due // the mesh needs the ingress network in the fabric
	}
	a.setShadowed(ingress.Shadowed(set, want.Mesh))
	mesh := a.mesh.Set(withEnginePorts(want.Mesh, own.Stacks))
	if a.inCluster() {
		a.ackLater(pendingAck{r.Set.Revision, fabric, mesh})
	}
	return due
}

// underlayMTU returns the underlay's MTU, and reads it if necessary. If that fails, it returns the last value, or 0.
func (a *Agent) underlayMTU(look bool) int {
	if look || a.mtu == 0 {
		mtu, err := a.parts.fabric.UnderlayMTU()
		if err != nil {
			a.cfg.Logger.Warn("the underlay's MTU cannot be read, going on with the last one", "last", a.mtu, "err", err)
			return a.mtu
		}
		if mtu != a.mtu {
			a.tellMTU(mtu)
		}
		a.mtu = mtu
	}
	return a.mtu
}

// take stores a new assignment set and configures the gossip with it. It reports whether anything has changed.
func (a *Agent) take(r session.Reading) bool {
	epoch := r.Epoch
	if epoch == 0 { // no manager yet: use the epoch of the last start, whose gossip rows are better than none
		epoch = r.Set.Nodes[r.Set.Self].Epoch
	}
	a.mu.Lock()
	changed := a.live != r.Live || a.epoch != epoch || a.set.Revision != r.Set.Revision || a.set.Cluster.ID != r.Set.Cluster.ID || a.set.Cluster.Epoch != r.Set.Cluster.Epoch
	a.dropAcks(r)
	a.set, a.epoch, a.live = r.Set, epoch, r.Live
	a.mu.Unlock()
	if !changed || !a.inCluster() {
		return changed
	}
	settings := member.Settings{
		ClusterID: r.Set.Cluster.ID, ClusterEpoch: r.Set.Cluster.Epoch, Epoch: epoch, Keys: r.Set.Cluster.GossipKeys,
	}
	for _, n := range r.Set.Nodes {
		if n.Description.GossipAddr.IsValid() {
			settings.Peers = append(settings.Peers, member.PeerInfo{
				NodeID: n.ID, GossipAddr: n.Description.GossipAddr, PubKey: n.Description.GossipPubKey,
			})
		}
	}
	if err := a.parts.gossip.Configure(settings); err != nil {
		a.cfg.Logger.Error("gossip refuses its settings", "err", err)
	}
	a.describeAtLevel(r.Set)
	a.cfg.OnSet(r.Set)
	return true
}

func (a *Agent) applyFabric(ctx context.Context, d overlay.Desired) error {
	began := time.Now()
	remade, err := a.parts.fabric.Reconcile(ctx, d)
	if plan.From(ctx).IsDry() {
		return err
	}
	a.fabricRate.Worked(began)
	if !a.parts.fabric.Looked().Before(began) {
		a.fabricCost.Store(int64(time.Since(began)))
	}
	if remade {
		a.runners.Refresh() // a bridge that was created again has lost its ports
	}
	if err != nil {
		return err
	}
	a.fabricClean.Store(a.parts.fabric.Looked().UnixNano())
	vnis := map[swarmnet.VNI]bool{}
	for _, n := range d.Networks {
		vnis[n.VNI] = true
	}
	a.vnis.Store(&vnis)
	a.firewall.Set(struct{}{}) // swarmnet0 exists from here on
	return nil
}

func (a *Agent) applyMesh(ctx context.Context, m ingress.Mesh) error {
	if plan.From(ctx).IsDry() {
		err := a.parts.balancer.Mesh(ctx, m)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // there is no fabric: the diff of the networks reports that
		}
		return err
	}
	defer a.reportDegraded()
	return a.parts.balancer.Mesh(ctx, m)
}

// kernelChanged starts the loops that a change affects. Events of the fabric from before its last pass without an error
// are ignored, because our own changes caused them.
func (a *Agent) kernelChanged(c kernelwatch.Change) {
	if c.Links || c.Lost {
		a.lookAgain.Store(true)
		a.wakePlan()
	}
	if c.Node || c.Lost {
		if c.At.UnixNano() > a.fabricClean.Load() {
			a.parts.dirty.fabric.Set()
			a.fabric.Kick()
		}
		a.parts.dirty.mesh.Set()
		a.mesh.Kick()
		a.firewall.Kick()
	}
	a.runners.KernelChanged(c)
}

// keepVNIs removes the networks from a.vnis that are no longer desired. If such a network returns, it must be created
// before anything uses it.
func (a *Agent) keepVNIs(d overlay.Desired) {
	have := a.vnis.Load()
	if have == nil {
		return
	}
	kept := map[swarmnet.VNI]bool{}
	for _, n := range d.Networks {
		if (*have)[n.VNI] {
			kept[n.VNI] = true
		}
	}
	if len(kept) < len(*have) {
		a.vnis.CompareAndSwap(have, &kept)
	}
}

// planAgain returns a callback that wakes plan if an attempt of a loop has applied a new state, has failed, or has
// succeeded after failures.
func (a *Agent) planAgain() func(reconcile.Status) {
	var was reconcile.Status
	return func(st reconcile.Status) {
		if st.Applied != was.Applied || st.Failures != was.Failures {
			a.wakePlan()
		}
		was = st
	}
}

// describeAtLevel sends the node's description again once the cluster's feature level lets managers store more of it.
func (a *Agent) describeAtLevel(set swarmnet.AssignmentSet) {
	level := min(set.Cluster.FeatureLevel, version.FeatureLevel)
	stored := set.Nodes[set.Self].Description
	if stored.Resources == (swarmnet.Resources{}) { // it was stored at a level that leaves them out
		stored.FeatureLevel = min(stored.FeatureLevel, 2)
	}
	if stored.FeatureLevel < level && a.toldLevel < level {
		a.toldLevel = level
		a.session.Describe()
	}
}

// describe returns the node's description for the managers.
func (a *Agent) describe() swarmnet.NodeDescription {
	d := swarmnet.NodeDescription{
		Hostname: a.cfg.Hostname, Version: a.cfg.Version, OS: runtime.GOOS, Arch: runtime.GOARCH,
		VTEP: a.cfg.VTEP, GossipAddr: a.cfg.GossipAddr, APIAddr: a.cfg.APIAddr,
		GossipPubKey: a.key.Public().(ed25519.PublicKey),
		Balancer:     a.cfg.Balancing.String(), BalancerWhy: a.cfg.Balancing.Why(), Features: a.cfg.Features,
		FeatureLevel: version.FeatureLevel, Controllers: a.cfg.Workloads.Cgroup.Controllers(),
		Containerd: a.describeContainerd(),
	}
	d.Resources.NanoCPUs = uint64(runtime.NumCPU()) * 1e9
	var host unix.Sysinfo_t
	if unix.Sysinfo(&host) == nil {
		d.Resources.MemoryBytes = uint64(host.Totalram) * uint64(host.Unit)
	}
	if a.parts.tunnelKeys != nil && wireguard.Implementation() != "" {
		d.WireGuard, d.WireGuardPubKey = wireguard.Implementation(), a.parts.tunnelKeys.reported()
	}
	a.readRoutes()
	d.Routes = a.routes.tell(time.Now())
	var u unix.Utsname
	if unix.Uname(&u) == nil {
		d.Kernel = unix.ByteSliceToString(u.Release[:])
	}
	if mtu, err := a.parts.fabric.UnderlayMTU(); err == nil {
		d.UnderlayMTU = a.ownMTU(mtu)
		a.toldMTU.Store(int64(d.UnderlayMTU))
	}
	return d
}

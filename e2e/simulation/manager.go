package simulation

import (
	"context"
	"errors"
	"fmt"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/internal/timing/logclock"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

const (
	managerDir  = "manager"
	segmentSize = 64 << 10
	// syncTime is the longest time that a healthy disk takes for a write.
	syncTime = 4 * time.Millisecond
	// planPerNode is the time that a plan takes.
	planPerNode = 20 * time.Microsecond
)

// managerHost runs a real manager, and is its manager.Simulator.
type managerHost struct {
	*manager.Manager
	w      *World
	daemon *daemon
	stop   context.CancelFunc

	api      manager.API
	handlers map[string]func(*stream) error // by the full names of the methods
	serving  context.Context                // nil until it answers calls
}

// raftDisk is the disk with a manager's log.
type raftDisk struct {
	files   *vfs.Mem
	slow    time.Duration // the longest time for a write, if it is slow
	hangs   bool
	isFull  bool
	stalled []func() // the writes that wait while it hangs
}

func (d *raftDisk) isHealthy() bool { return !d.hangs && !d.isFull }

// manager returns the node's manager, or nil if none runs.
func (n *node) manager() *managerHost {
	if n.daemon == nil {
		return nil
	}
	return n.daemon.host
}

func (d *daemon) startManager() {
	m := &managerHost{w: d.w, daemon: d, handlers: map[string]func(*stream) error{}}
	m.Manager = must(manager.New(manager.Config{
		Identity: d.identity, DataDir: managerDir, FS: d.raftDisk.files, AdvertiseAddr: d.apiAddr(),
		Bootstrap: d.bootstrap, JoinVia: func() []string { return d.managerAddrs }, MaxLevel: d.level, TrustedUnderlay: true,
		PublishTables: d.tablesPublisher(), Logger: d.logger(), Simulator: m,
	}))
	d.host, d.bootstrap = m, nil
	var ctx context.Context
	ctx, m.stop = context.WithCancel(d.ctx)
	d.spawn("manager", func(context.Context) error { return m.Run(ctx) }, m.ended)
}

// ended does what a daemon does when its manager has ended.
func (m *managerHost) ended(err error) {
	d := m.daemon
	switch {
	case errors.Is(err, manager.ErrSucceeded):
		d.newestEpoch = m.SucceededBy()
		fallthrough
	case err == nil, errors.Is(err, context.Canceled), errors.Is(err, manager.ErrNoManager):
		d.w.note("%s is no longer a manager", d.name)
		d.wantedRole, d.raftDisk.files = model.RoleWorker, vfs.NewMem()
	case !errors.Is(err, vfs.ErrNoSpace):
		d.w.fail("the manager of %s ends: %v", d.name, err)
	}
	d.w.after(time.Second, d.guard(func() {
		d.host = nil
		d.followRole()
	}))
}

func (m *managerHost) Serve(ctx context.Context, api manager.API) {
	m.api = api
	api.Register(m)
	m.w.post(m.daemon.name, func() { m.serving = ctx })
	<-ctx.Done()
}

// isServing reports whether the manager answers calls. It may be nil.
func (m *managerHost) isServing() bool { return m != nil && m.serving != nil && m.serving.Err() == nil }

func (m *managerHost) DialOptions() []grpc.DialOption { return m.daemon.dialOptions() }

func (m *managerHost) ReadClock() logclock.Reading {
	now := time.Now()
	return logclock.Reading{Wall: now.Add(m.daemon.fast), Monotonic: now.Sub(m.w.began)}
}

func (m *managerHost) ConfigureRaft(cfg *raftnode.Config) {
	cfg.SegmentSize, cfg.SnapshotEvery, cfg.AuditEvery = segmentSize, m.w.snapshotEvery, m.w.snapshotEvery
	var sources [raftnode.Rounds]string
	for kind := range sources {
		sources[kind] = fmt.Sprint(m.daemon.name, " raft ", kind)
	}
	cfg.AwaitTurn = func(ctx context.Context, kind raftnode.Work) {
		m.awaitTurn(ctx, sources[kind], func(grant func()) {
			if kind == raftnode.WorkLog || kind == raftnode.WorkSnapshot {
				m.write(grant)
			} else {
				m.w.after(0, grant)
			}
		})
	}
}

// awaitTurn blocks a goroutine of the manager until grant is called. schedule decides when that happens.
func (m *managerHost) awaitTurn(ctx context.Context, source string, schedule func(grant func())) {
	turn := make(chan struct{})
	grant := m.daemon.guard(func() {
		close(turn)
		synctest.Wait()
	})
	m.w.post(source, m.daemon.guard(func() { schedule(grant) }))
	select {
	case <-turn:
	case <-ctx.Done():
	}
}

// write calls done when the disk has taken its time.
func (m *managerHost) write(done func()) {
	disk := &m.daemon.raftDisk
	most := max(syncTime, disk.slow)
	m.w.after(m.w.between(most/2, most), func() {
		if disk.hangs {
			disk.stalled = append(disk.stalled, done)
		} else {
			done()
		}
	})
}

func (m *managerHost) AwaitTurn(ctx context.Context, batch []byte) {
	sum := 0 // of the bytes, because the encoding has the entries of maps in any order
	for _, b := range batch {
		sum += int(b)
	}
	m.awaitTurn(ctx, fmt.Sprint(m.daemon.name, " proposes ", len(batch), sum), func(grant func()) {
		m.w.after(m.w.between(0, m.w.perNode(planPerNode))+m.w.raceWith(batch), grant)
	})
}

func (m *managerHost) Planned(view *state.State, now time.Time, plan []state.Command) {
	m.w.post(m.daemon.name+" plans", func() { m.w.checkPlan(view, now, plan) })
}

func (m *managerHost) Applied(index uint64, b state.Batch, results []state.Result, changes []state.Change) {
	m.w.post(m.daemon.name+" applies", func() { m.w.record(m.View(), entry{index, b, results, changes}) })
}

// managers returns the nodes whose managers run in the cluster's current epoch.
func (w *World) managers() (all []*node) {
	for _, n := range w.nodes {
		if m := n.manager(); m.isServing() && epochOf(m.View()) == epochOf(w.truth()) {
			all = append(all, n)
		}
	}
	return all
}

// leader returns the manager that leads, if it can commit. Otherwise it returns nil.
func (w *World) leader() *node {
	for _, n := range w.managers() {
		st := n.manager().Raft()
		if !st.IsLeader || !n.raftDisk.isHealthy() {
			continue
		}
		margin := 0
		for _, p := range st.Members {
			switch member := w.byID[model.NodeID(p.NodeID)]; {
			case !p.Voter:
			case w.follows(member, n):
				margin++
			default:
				margin--
			}
		}
		if margin > 0 {
			return n
		}
	}
	return nil
}

// follows reports whether the manager of a node stores what a leader commits.
func (w *World) follows(n, leader *node) bool {
	m := n.manager()
	works := m != nil && n.raftDisk.isHealthy() && w.calls(n, leader) && w.calls(leader, n)
	return works && m.Raft().Leader == leader.manager().Raft().ID && epochOf(m.View()) == epochOf(w.truth())
}

// someManager returns a manager for a call, or nil. It prefers those that work.
func (w *World) someManager() *node {
	all := w.managers()
	if leader := w.leader(); leader != nil {
		all = filter(all, func(n *node) bool { return w.follows(n, leader) })
	}
	if len(all) == 0 {
		return nil
	}
	return all[w.rnd.IntN(len(all))]
}

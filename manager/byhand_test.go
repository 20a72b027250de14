package manager

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	raftpb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// hosts runs managers from a single goroutine, in virtual time, with a network and disks in memory. Requests have their
// own goroutines, but only one of them runs at a time. The seed alone therefore decides the order of events. The hosts
// live in a bubble of testing/synctest.
type hosts struct {
	t       *testing.T
	rand    *rand.Rand
	list    []*host
	net     []parcel
	cut     func(from, to *host) bool
	calls   []*call // calls without an answer yet
	trace   []string
	began   time.Time
	onEnded func(*call)
	epoch   uint64 // of the cluster
	lost    uint64 // raft id of a member without its data that is still in the group
	// changing is set while a call runs that does not wait for its turn. Only one such call runs at a time.
	changing bool
	// roleRequests counts the promotions and demotions that have no answer yet.
	roleRequests int
}

// host is a machine with a daemon. It runs a manager if its node is one.
type host struct {
	id       uint64
	addr     string
	disk     *vfs.Mem
	up       bool         // the daemon runs
	identity *ca.Identity // nil while the host is in no cluster
	manager  *Manager     // nil while it does not run
	control  *controlapi.Server
	failed   bool // the power failed during a write
	paused   bool // the process is stopped, as by SIGSTOP
	slow     bool // the disk is slow

	// The rest is the daemon's view of its node: see member_test.go.
	epoch   uint64 // the highest epoch of the cluster that the node has heard of
	promote bool   // the node is to be a manager
	asking  bool   // a call for the node is pending
	greeted bool   // the agent has opened a session since the daemon started
	removed int    // ticks since the manager knows of its removal
}

type parcel struct {
	from, to *host // to is nil if there is no host at the address
	sender   *Manager
	peer     raftnode.Peer // of the sender
	id       uint64        // raft id of the receiver
	addr     string
	msg      []byte
	image    []byte
	done     func(error) // set for a snapshot
}

// waits reports whether the receiver's process is stopped.
func (p parcel) waits() bool { return p.to != nil && p.to.manager != nil && p.to.paused }

// newHosts starts a cluster. The hosts that are not among its managers are workers.
func newHosts(t *testing.T, r *rand.Rand, managers, workers int) *hosts {
	h := &hosts{t: t, rand: r, cut: connected, began: time.Now(), onEnded: func(*call) {}}
	for id := range uint64(managers + workers) {
		h.list = append(h.list, &host{id: id + 1, addr: fmt.Sprintf("m%d:1", id+1), disk: vfs.NewMem()})
	}
	cluster, err := ca.NewCluster(model.DefaultClusterSpec(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	first, boot := h.list[0], &Bootstrap{Cluster: cluster}
	first.identity, boot.Node = h.newNode(cluster, first)
	h.epoch = cluster.Epoch
	h.boot(first, boot)
	h.settle(func() bool { return first.manager.Raft().IsLeader })
	h.must(first, "make the cluster", func(ctx context.Context) error { return first.manager.bootstrap(ctx, *boot) })
	for i, one := range h.list[1:] {
		one.up = true
		h.enrol(first, one)
		h.settle(func() bool { return one.identity != nil })
		if i+1 < managers {
			h.setRole(first, one.identity.NodeID(), model.RoleManager)
			h.settle(h.formed)
		}
	}
	h.settle(h.formed)
	return h
}

func connected(_, _ *host) bool { return false }

func (h *host) String() string { return fmt.Sprint("m", h.id) }

func (h *hosts) note(format string, args ...any) {
	h.trace = append(h.trace, fmt.Sprintf("%6.1fs ", time.Since(h.began).Seconds())+fmt.Sprintf(format, args...))
}

const managerDir = "manager"

// boot starts the daemon of a host with the data on its disk. It starts the manager if the disk has its log.
func (h *hosts) boot(one *host, first *Bootstrap) {
	h.t.Helper()
	if one.failed {
		one.disk, one.failed = one.disk.Crash(h.rand), false
	}
	one.up, one.paused, one.slow, one.greeted = true, false, false, false
	if one.identity == nil {
		return
	}
	m := h.newManager(one, first)
	s, err := loadRaftIdentity(one.disk, managerDir)
	if first == nil && (errors.Is(err, errNoRaftIdentity) || err == nil && !hasLog(one.disk, s.raftDir(managerDir))) {
		return // it joins when it hears that its node is to be a manager
	}
	opts, err := m.loadOrJoin(context.Background())
	if err != nil {
		h.t.Fatalf("manager %d does not start: %v", one.id, err)
	}
	h.open(one, m, opts)
}

func (h *hosts) newManager(one *host, first *Bootstrap) *Manager {
	return &Manager{
		log: slog.New(slog.DiscardHandler), replica: newReplica(), successor: make(chan uint64, 1),
		cfg: Config{Identity: one.identity, FS: one.disk, DataDir: managerDir, AdvertiseAddr: one.addr, Bootstrap: first, MaxLevel: version.FeatureLevel},
	}
}

func (h *hosts) open(one *host, m *Manager, opts startOptions) {
	h.t.Helper()
	peer := raftnode.Peer{ID: opts.ID, NodeID: string(one.identity.NodeID()), Addr: one.addr}
	node, err := raftnode.Open(raftnode.Config{
		ID: peer.ID, NodeID: peer.NodeID, Addr: peer.Addr, ClusterID: string(one.identity.ClusterID()), FS: one.disk, Dir: opts.raftDir(managerDir), Key: opts.Key,
		StateMachine: m.replica, Transport: wire1{h, one, m, peer}, Bootstrap: opts.Bootstrap, Peers: opts.peers,
		SegmentSize: 16 << 10, SnapshotEvery: 40, AuditEvery: 25, HeartbeatTicks: 3,
	})
	if err != nil {
		h.t.Fatalf("manager %d does not start: %v", one.id, err)
	}
	m.node.Store(node)
	m.former = opts.Former
	one.manager, one.control, one.removed = m, controlapi.New(gate{m}), 0
}

// stop ends a manager. Its clients get no answer.
func (h *hosts) stop(one *host) {
	if one.manager == nil {
		return
	}
	for _, c := range h.calls {
		if c.manager == one.manager {
			c.lost = true
		}
	}
	one.manager.node.Load().Close()
	one.manager, one.control = nil, nil
	h.collect()
}

// kill ends a manager as kill -9 does. The kernel keeps everything that was written.
func (h *hosts) kill(one *host) {
	one.disk, one.up = one.disk.Kill(), false
	h.stop(one)
}

// powerOff simulates a power failure of a host. Some of the unsynced data is lost.
func (h *hosts) powerOff(one *host) {
	one.disk, one.up = one.disk.Crash(h.rand), false
	h.stop(one)
}

// round does one round of one kind of a manager's work.
func (h *hosts) round(one *host, kind raftnode.Work) bool {
	if one.manager == nil || one.paused {
		return false
	}
	more, err := one.manager.node.Load().Round(kind)
	h.collect()
	if err != nil {
		if !errors.Is(err, vfs.ErrCrashed) {
			h.t.Fatalf("manager %d ends: %v", one.id, err)
		}
		h.note("the power of %d is gone in the middle of a write", one.id)
		one.failed, one.up = true, false
		h.stop(one)
	}
	return more
}

// deliver delivers or loses one message. A message for a paused manager waits.
func (h *hosts) deliver(at int) {
	p := h.net[at]
	if p.waits() {
		return
	}
	h.net = slices.Delete(h.net, at, at+1)
	if p.to == nil || p.to.manager == nil || p.to.addr != p.addr || h.cut(p.from, p.to) {
		h.lose(p)
		return
	}
	if err := h.receive(p); p.done != nil {
		p.done(err)
	}
	h.collect()
}

func (h *hosts) lose(p parcel) {
	if p.done != nil {
		p.done(errors.New("lost on the way"))
	}
	if p.from.manager == p.sender {
		p.sender.node.Load().Unreachable(p.id)
	}
}

// receive checks the sender of a message as transport.Server does, and passes the message on.
func (h *hosts) receive(p parcel) error {
	msg := &raftpb.Message{}
	if err := proto.Unmarshal(p.msg, msg); err != nil {
		h.t.Fatal(err)
	}
	m := p.to.manager
	node := m.node.Load()
	if err := m.admitGroup(p.sender.epoch()); err != nil {
		p.sender.checkRefusal(err)
		return err
	}
	if node.Status().ID != p.id {
		return errors.New("the address is another member's now")
	}
	if err := node.Admit(raftnode.Caller{ID: p.peer.ID, NodeID: p.peer.NodeID}); err != nil {
		if errors.Is(err, raftnode.ErrMemberRemoved) && p.from.manager == p.sender {
			p.sender.node.Load().HearRemoval()
		}
		return err
	}
	node.Learn(p.peer)
	if p.done != nil {
		return node.ReceiveSnapshot(context.Background(), msg, bytes.NewReader(p.image))
	}
	return node.Step(msg)
}

// pass advances the time by one interval.
func (h *hosts) pass() {
	// Add a nanosecond, so that no timeout ends at the moment when this goroutine wakes. Events at the same moment have
	// no defined order.
	time.Sleep(100*time.Millisecond + time.Nanosecond)
	synctest.Wait()
	for _, one := range h.list {
		if one.manager != nil && !one.paused {
			_ = one.manager.node.Load().Tick()
		}
	}
	h.collect()
	h.endManagers()
}

// settle lets everything run without faults until a condition is met.
func (h *hosts) settle(done func() bool) {
	h.t.Helper()
	for range 2000 {
		for busy := true; busy; {
			busy = len(h.net) > 0
			for _, one := range h.list {
				for kind := range raftnode.Rounds {
					busy = h.round(one, kind) || busy
				}
			}
			for len(h.net) > 0 {
				h.deliver(0)
			}
			for _, c := range slices.Clone(h.calls) {
				busy = h.answer(c) || busy
			}
		}
		if done() {
			return
		}
		h.pass()
		for _, one := range h.list {
			h.work(one)
		}
	}
	h.t.Fatalf("the managers do not get there:\n%s\nwhat happened:\n%s", h.describe(), strings.Join(h.trace, "\n"))
}

// wire1 is the transport of a manager.
type wire1 struct {
	h      *hosts
	from   *host
	sender *Manager
	peer   raftnode.Peer
}

func (w wire1) Run(ctx context.Context, _ raftnode.Receiver) error { <-ctx.Done(); return ctx.Err() }

func (w wire1) Send(to raftnode.Peer, msgs []*raftpb.Message) {
	for _, m := range msgs {
		w.send(to, m, nil, nil)
	}
}

func (w wire1) send(to raftnode.Peer, m *raftpb.Message, image []byte, done func(error)) {
	b, err := proto.Marshal(m)
	if err != nil {
		w.h.t.Fatal(err)
	}
	p := parcel{from: w.from, sender: w.sender, peer: w.peer, id: to.ID, addr: to.Addr, msg: b, image: image, done: done}
	if at := slices.IndexFunc(w.h.list, func(one *host) bool { return one.addr == to.Addr }); at >= 0 {
		p.to = w.h.list[at]
	}
	w.h.net = append(w.h.net, p)
}

func (w wire1) SendSnapshot(to raftnode.Peer, m *raftpb.Message, open func() (io.ReadCloser, error), done func(error)) {
	r, err := open()
	if err != nil {
		done(err)
		return
	}
	defer r.Close()
	image, err := io.ReadAll(r)
	if err != nil {
		done(err)
		return
	}
	w.send(to, m, image, done)
}

// call is a request to a manager. Its goroutine gets a turn, and then runs until it has to wait again.
type call struct {
	host     *host
	manager  *Manager
	turn     chan struct{}
	waits    atomic.Bool // for its turn
	done     atomic.Bool
	lost     bool // its manager has ended, so there will be no answer
	proposed bool // it may have an effect
	op       operation
	service  *pb.Service // the result of a read
	err      error
	then     func() // see after
}

// after sets a function that runs when the call has ended.
func (c *call) after(then func()) {
	c.then = then
	if c.done.Load() {
		then()
	}
}

type callKey struct{}

// gate is a manager that lets a request continue only when it gets a turn.
type gate struct{ *Manager }

func (g gate) Linearize(ctx context.Context) error {
	err := g.Manager.Linearize(ctx)
	await(ctx)
	return err
}

func (g gate) Propose(ctx context.Context, actor string, cmds ...state.Command) ([]state.Result, error) {
	ctx.Value(callKey{}).(*call).proposed = true
	results, err := g.Manager.Propose(ctx, actor, cmds...)
	await(ctx)
	return results, err
}

func await(ctx context.Context) {
	c := ctx.Value(callKey{}).(*call)
	c.waits.Store(true)
	<-c.turn
}

// call starts a request. It may end immediately.
func (h *hosts) call(at *host, op operation, do func(context.Context, *call) error) *call {
	c := &call{host: at, manager: at.manager, op: op, turn: make(chan struct{})}
	h.calls = append(h.calls, c)
	go func() {
		c.err = do(context.WithValue(context.Background(), callKey{}, c), c)
		c.done.Store(true)
	}()
	h.collect()
	return c
}

// collect waits until no request can continue, and removes those that have ended from the list.
func (h *hosts) collect() {
	synctest.Wait()
	var ended []*call
	h.calls = slices.DeleteFunc(h.calls, func(c *call) bool {
		if c.done.Load() {
			ended = append(ended, c)
		}
		return c.done.Load()
	})
	for _, c := range ended {
		h.onEnded(c)
		if c.then != nil {
			c.then()
		}
	}
}

// answer gives a request its turn. It returns false if the request is waiting for something else.
func (h *hosts) answer(c *call) bool {
	if !c.waits.Load() || c.host.paused && c.host.manager == c.manager {
		return false
	}
	c.waits.Store(false)
	c.turn <- struct{}{}
	h.collect()
	return true
}

// must makes a request and waits until it succeeds.
func (h *hosts) must(at *host, what string, do func(context.Context) error) {
	h.t.Helper()
	c := h.call(at, operation{}, func(ctx context.Context, _ *call) error { return do(ctx) })
	h.settle(c.done.Load)
	if c.err != nil {
		h.t.Fatalf("%s: %v", what, c.err)
	}
}

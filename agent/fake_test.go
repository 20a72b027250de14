package agent

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/kernelwatch"
	"github.com/swarmnet/swarmnet/agent/pathloop"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/dns"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/driver"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/gossip/member"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
	"github.com/swarmnet/swarmnet/overlay/policy"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// host is everything that an agent drives, in memory: it outlives the agent, as a kernel does.
type host struct {
	mu        sync.Mutex
	log       []string // actions in order
	fabric    overlay.Desired
	mesh      ingress.Mesh
	sandboxes map[string]overlay.Sandbox
	rows      map[model.EndpointID]gossip.EndpointState
	workloads map[model.TaskID]executor.Status
	started   executor.Spec // the last one
	attached  map[model.TaskID]bool
	broken    error // of making sandboxes
	fabricErr error
	paths     pathProber
	changed   func(model.TaskID)
	gossiped  chan struct{}
	dial      func(context.Context, string) (net.Conn, error) // nil: managers are reached over TCP

	socketErr      error // of fetching a task's DNS sockets
	socketsRefused bool
}

func newHost() *host {
	return &host{
		sandboxes: map[string]overlay.Sandbox{}, rows: map[model.EndpointID]gossip.EndpointState{},
		workloads: map[model.TaskID]executor.Status{}, attached: map[model.TaskID]bool{}, gossiped: make(chan struct{}, 1),
		paths: wide{},
	}
}

func (h *host) do(what string, f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if what != "" {
		h.log = append(h.log, what)
	}
	f()
}

func (h *host) did() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.log, "\n")
}

type fakeFabric struct{ *host }

func (f fakeFabric) UnderlayMTU() (int, error) { return 1500, nil }

func (f fakeFabric) ReportedRoutes() ([]netip.Prefix, error) { return nil, nil }
func (f fakeFabric) Reconcile(_ context.Context, d overlay.Desired) (_ []model.VNI, err error) {
	f.do("", func() { f.fabric, err = d, f.fabricErr })
	return nil, err
}
func (f fakeFabric) Looked() time.Time            { return time.Time{} }
func (f fakeFabric) Remove(context.Context) error { f.do("remove fabric", func() {}); return nil }

type fakeBalancer struct{ *host }

func (f fakeBalancer) Mesh(_ context.Context, m ingress.Mesh) error {
	f.do("", func() { f.mesh = m })
	return nil
}
func (f fakeBalancer) VIPs(context.Context, string, ingress.VIPs) error { return nil }
func (f fakeBalancer) Told() bool                                       { return true }
func (f fakeBalancer) Held() []model.PortSpec                           { return nil }
func (f fakeBalancer) Degraded() []model.DegradedPort                   { return nil }
func (f fakeBalancer) Remove(context.Context) error                     { f.do("remove mesh", func() {}); return nil }

func (f fakeBalancer) Close() error { return nil }

type fakeSandboxes struct{ *host }

func (f fakeSandboxes) Ensure(_ context.Context, s overlay.Sandbox) (_ map[model.NetworkID]driver.Given, err error) {
	f.do("", func() {
		err = f.broken
		if err != nil {
			return
		}
		for _, i := range s.Interfaces {
			if !slices.ContainsFunc(f.fabric.Networks, func(n overlay.Network) bool { return n.VNI == i.VNI }) {
				err = errors.New("made before its network")
				f.log = append(f.log, err.Error())
				return
			}
		}
		if _, ok := f.sandboxes[s.Name]; !ok {
			f.log = append(f.log, "make "+s.Name)
		}
		f.sandboxes[s.Name] = s
	})
	return nil, err
}
func (f fakeSandboxes) Delete(_ context.Context, name string) error {
	f.do("delete "+name, func() { delete(f.sandboxes, name) })
	return nil
}
func (f fakeSandboxes) List() (names []string, _ error) {
	f.do("", func() { names = slices.Sorted(maps.Keys(f.sandboxes)) })
	return names, nil
}
func (f fakeSandboxes) There(name string) (there, intact bool) {
	f.do("", func() { _, there = f.sandboxes[name] })
	return there, there
}
func (f fakeSandboxes) Restore(context.Context, string, *executor.Sockets) error { return nil }
func (f fakeSandboxes) Path(name string) string                                  { return "/ns/" + name }
func (f fakeSandboxes) Resolver(string) (*executor.Sockets, error)               { return nil, nil }
func (f fakeSandboxes) PruneParents(context.Context, []string) error             { return nil }

func (f fakeSandboxes) PruneAttachments(context.Context, func(string) bool) {}

type deaf struct{}

func (deaf) Watch(ctx context.Context, _ func(kernelwatch.Change)) error { <-ctx.Done(); return nil }

func (deaf) Hears() bool { return false }

type fakeGossip struct{ *host }

func (f fakeGossip) Run(ctx context.Context) error   { <-ctx.Done(); return nil }
func (f fakeGossip) Configure(member.Settings) error { return nil }
func (f fakeGossip) SetEndpoint(_ model.NetworkID, ep model.EndpointID, s gossip.EndpointState) {
	f.do(fmt.Sprintf("gossip %s %d", ep, s), func() { f.rows[ep] = s })
}
func (f fakeGossip) DeleteEndpoint(_ model.NetworkID, ep model.EndpointID) {
	f.do(fmt.Sprintf("gossip %s gone", ep), func() { delete(f.rows, ep) })
}
func (f fakeGossip) View() gossip.View        { return gossip.View{} }
func (f fakeGossip) Changed() <-chan struct{} { return f.gossiped }

// wide are ways that carry all.
type wide struct{}

func (wide) Search(context.Context, pathloop.Net, pathmtu.Peer, int) (int, error) { return 1500, nil }

type fakeResolver struct{ *host }

func (f fakeResolver) Run(ctx context.Context) error                                 { <-ctx.Done(); return nil }
func (f fakeResolver) Update(*changes.Step) *records.Records                         { return nil }
func (f fakeResolver) ForgetNames()                                                  {}
func (f fakeResolver) Files(desired.Task) (string, string)                           { return "", "" }
func (f fakeResolver) Stats() dns.Stats                                              { return dns.Stats{} }
func (f fakeResolver) Probe(context.Context, model.TaskID) (none doctor.NameServers) { return none }

func (f fakeResolver) Refused() map[model.TaskID]uint64 { return nil }
func (f fakeResolver) Reconfigure(desired.Task)         {}
func (f fakeResolver) Detach(id model.TaskID)           { f.do("", func() { delete(f.attached, id) }) }
func (f fakeResolver) Attach(t desired.Task, _ *executor.Sockets) error {
	f.do("", func() { f.attached[t.ID] = true })
	return nil
}

type fakeExecutor struct{ *host }

func (f fakeExecutor) set(id model.TaskID, what string, change func(*executor.Status)) {
	f.do(what, func() {
		st := f.workloads[id]
		st.ID = id
		change(&st)
		f.workloads[id] = st
	})
	f.changed(id)
}
func (f fakeExecutor) Start(_ context.Context, s executor.Spec) error {
	f.do("", func() { f.started = s })
	f.set(s.ID, "start "+string(s.ID), func(st *executor.Status) {
		*st = executor.Status{ID: s.ID, Phase: executor.Running, StartedAt: time.Now(), Run: s.Run}
	})
	return nil
}
func (f fakeExecutor) Stop(id model.TaskID, _ string, _ time.Duration) error {
	f.set(id, "stop "+string(id), func(st *executor.Status) { st.Phase, st.Stopping, st.ExitCode = executor.Ended, true, 143 })
	return nil
}
func (f fakeExecutor) Signal(model.TaskID, string) error { return nil }
func (f fakeExecutor) Attach(model.TaskID, *os.File, *os.File) (executor.Attachment, error) {
	return executor.Attachment{}, errors.New("not here")
}
func (f fakeExecutor) Processes(model.TaskID) ([]executor.Proc, error) { return nil, nil }
func (f fakeExecutor) Exec(model.TaskID, executor.Exec) (executor.Process, error) {
	return nil, executor.ErrUnknownTask
}
func (f fakeExecutor) Probe(context.Context, model.TaskID, executor.Probe) error { return nil }
func (f fakeExecutor) Sockets(model.TaskID) (_ *executor.Sockets, err error) {
	f.do("", func() {
		if f.socketErr != nil {
			err, f.socketsRefused = f.socketErr, true
		}
	})
	return nil, err
}
func (f fakeExecutor) Status(id model.TaskID) (st executor.Status) {
	f.do("", func() { st = f.workloads[id] })
	return st
}
func (f fakeExecutor) List() (ids []model.TaskID) {
	f.do("", func() { ids = slices.Sorted(maps.Keys(f.workloads)) })
	return ids
}
func (f fakeExecutor) Remove(_ context.Context, id model.TaskID) error {
	f.do("forget "+string(id), func() { delete(f.workloads, id) })
	return nil
}
func (f fakeExecutor) KeepOutput(model.TaskID, model.ServiceID) error { return nil }
func (f fakeExecutor) Logs(context.Context, model.TaskID, executor.LogQuery, func(executor.Line) error) error {
	return nil
}

// boss is a fake manager. It sends assignment sets and records the reports of the agent.
type boss struct {
	pb.UnimplementedDispatcherServer
	addr string
	sets chan model.AssignmentSet

	mu      sync.Mutex
	told    map[model.TaskID][]model.TaskStatus
	applied uint64
	// described is the last description of the node.
	described model.NodeDescription
	failures  []model.PartFailure // that the node reported last
}

func newBoss(t *testing.T) *boss {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return newBossOn(t, l)
}

// newBossFor is a boss that only agents on this host reach, and in memory: with it a test can have virtual time.
func newBossFor(t *testing.T, h *host) *boss {
	t.Helper()
	l := bufconn.Listen(1 << 20)
	h.dial = func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }
	b := newBossOn(t, l)
	b.addr = "passthrough:///boss"
	return b
}

func newBossOn(t *testing.T, l net.Listener) *boss {
	t.Helper()
	b := &boss{addr: l.Addr().String(), sets: make(chan model.AssignmentSet, 10), told: map[model.TaskID][]model.TaskStatus{}}
	srv := grpc.NewServer()
	pb.RegisterDispatcherServer(srv, b)
	go srv.Serve(l)
	t.Cleanup(srv.Stop)
	return b
}

func (b *boss) Session(st pb.Dispatcher_SessionServer) error {
	first, err := st.Recv()
	if err != nil {
		return err
	}
	d, err := wire.NodeDescriptionFromProto(first.GetHello().GetDescription())
	if err != nil {
		return err
	}
	b.mu.Lock()
	b.described = d
	b.mu.Unlock()
	welcome := &pb.Welcome{Epoch: 1, HeartbeatPeriod: durationpb.New(time.Second)}
	if err := st.Send(&pb.ManagerMessage{Message: &pb.ManagerMessage_Welcome{Welcome: welcome}}); err != nil {
		return err
	}
	go func() {
		for {
			m, err := st.Recv()
			if err != nil {
				return
			}
			b.mu.Lock()
			b.applied = max(b.applied, m.GetApplied().GetRevision())
			if p := m.GetDegradedPorts(); p != nil {
				b.failures = wire.PartFailuresFromProto(p.GetFailures())
			}
			for _, u := range m.GetTaskStatuses().GetUpdates() {
				if s, err := wire.TaskStatusFromProto(u.GetStatus()); err == nil {
					b.told[model.TaskID(u.GetTask())] = append(b.told[model.TaskID(u.GetTask())], s)
				}
			}
			b.mu.Unlock()
		}
	}()
	for {
		select {
		case <-st.Context().Done():
			return nil
		case set := <-b.sets:
			if err := st.Send(&pb.ManagerMessage{Message: &pb.ManagerMessage_Complete{Complete: wire.AssignmentSetToProto(set)}}); err != nil {
				return err
			}
		}
	}
}

// last is the last status that was told of a task.
func (b *boss) last(id model.TaskID) model.TaskStatus {
	b.mu.Lock()
	defer b.mu.Unlock()
	if all := b.told[id]; len(all) > 0 {
		return all[len(all)-1]
	}
	return model.TaskStatus{}
}

// startAgent runs an agent on the host; stop ends it as a daemon's end would.
func startAgent(t *testing.T, h *host, dir string, managers ...string) (a *Agent, stop func()) {
	t.Helper()
	return startAgentWith(t, h, fakeBalancer{h}, dir, managers...)
}

func startAgentWith(t *testing.T, h *host, lb balancer, dir string, managers ...string) (a *Agent, stop func()) {
	t.Helper()
	cfg := Config{
		NodeID: "n1", ClusterID: "c1", DataDir: dir, RunDir: dir, Managers: managers, VTEP: netip.MustParseAddr("192.0.2.1"),
		Dial: func(_ context.Context, addr string) (*grpc.ClientConn, error) {
			options := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}
			if h.dial != nil {
				options = append(options, grpc.WithContextDialer(h.dial))
			}
			return grpc.NewClient(addr, options...)
		},
	}.withDefaults()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	a = newAgent(cfg, parts{fabric: fakeFabric{h}, balancer: lb, sandboxes: fakeSandboxes{h}, gossip: fakeGossip{h}, resolver: fakeResolver{h}, executor: fakeExecutor{h}, watcher: deaf{}, paths: h.paths}, key)
	h.changed = a.runners.WorkloadChanged
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		select {
		case err := <-ended:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(testwait.Limit):
			t.Fatal("the agent does not end")
		}
	})
	t.Cleanup(stop)
	return a, stop
}

func (f fakeBalancer) PrivateRanges() []ingress.PrivateRange { return nil }

func (f fakeBalancer) Spared() []ingress.PortKey { return nil }

func (f fakeBalancer) Published() []firewall.Published { return nil }

func (f fakeSandboxes) Leftovers() []driver.Leftover { return nil }

func (f fakeBalancer) Refuse(context.Context, string, ingress.Gone) error { return nil }

func (f fakeSandboxes) Filter(context.Context, string, *policy.Filter) error { return nil }

package manager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/internal/auth/audit"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/transport"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Config configures a Manager.
type Config struct {
	Identity *ca.Identity
	// DataDir contains the log, the snapshots and the manager's raft identity.
	DataDir       string
	ListenAddr    string // HOST:PORT of the mTLS listener
	AdvertiseAddr string // HOST:PORT at which others reach it; default: that of the listener
	// SecondAddr is another HOST:PORT with the same API. The manager does without it if it is in use.
	SecondAddr string
	// FormerDirs are data directories of former managers on this node. Autolock seals them, too.
	FormerDirs []string
	// Bootstrap creates a new cluster if DataDir contains none.
	Bootstrap *Bootstrap
	// JoinVia returns managers (HOST:PORT) through which to join the group if DataDir contains no raft identity. Each
	// attempt calls it, because the node may learn of others meanwhile. It may be nil.
	JoinVia func() []string
	// Contacts lists addresses of managers (HOST:PORT) from the user, in case the other members have new addresses.
	Contacts []string
	// TrustedUnderlay allows unencrypted networks between nodes with public addresses.
	TrustedUnderlay bool
	// MaxLevel is the highest feature level to which this manager allows the cluster to rise; default: the highest that
	// this version supports.
	MaxLevel uint32
	Logger   *slog.Logger
	FS       vfs.FS     // default: the host's
	AuditLog *audit.Log // may be nil
	// Checkup observes this manager's own node. If it is nil, the node is asked like the others.
	Checkup func(context.Context, *pb.CheckupQuestion) (*pb.Checkup, error)
	// PublishTables publishes a change of the cluster's tables by gossip, while this manager leads. It may be nil.
	PublishTables func(wire.Delta) error
	// Simulator is nil outside a simulation.
	Simulator Simulator

	auditEvery uint64 // see raftnode.Config
	// beforePlanEntry lets tests commit a change between the view of a plan and one of its entries. It may be nil.
	beforePlanEntry func([]state.Command)
}

// Bootstrap contains the first objects of a new cluster: see ca.NewCluster and ca.FirstManager.
type Bootstrap struct {
	Cluster model.Cluster
	Node    model.Node
}

// Manager is one manager of a cluster. Its methods are safe for concurrent use.
type Manager struct {
	diskTrial singleflight.Group // a hung disk keeps one thread at most

	cfg         Config
	log         *slog.Logger
	listener    net.Listener // nil in a simulation
	replica     *replica
	dispatcher  *dispatcher.Server
	control     *controlapi.Server
	ca          *caServer
	relay       *relayServer
	node        atomic.Pointer[raftnode.Node] // nil until Run has opened it
	levels      levels
	checkups    checkups
	standing    standing
	sealing     sync.Mutex // held while the unlock key is applied to the disk
	shared      sharedEntries
	removed     chan struct{}
	ready       chan struct{}
	successor   chan uint64 // receives the epoch of a cluster that replaces this one
	succeededBy atomic.Uint64
	former      []formerManager // managers that must learn about the new group; set by Run
}

// New opens the listener, so that an address that is in use is reported at once. It starts nothing else.
func New(cfg Config) (*Manager, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.FS == nil {
		cfg.FS = vfs.OS{}
	}
	if cfg.MaxLevel == 0 {
		cfg.MaxLevel = version.FeatureLevel
	}
	m := &Manager{
		cfg: cfg, log: cfg.Logger, replica: newReplica(),
		removed: make(chan struct{}), ready: make(chan struct{}), successor: make(chan uint64, 1),
	}
	if sim := cfg.Simulator; sim != nil {
		m.replica.clock.readHost, m.replica.simulator = sim.ReadClock, sim
	} else if err := m.openListener(); err != nil {
		return nil, err
	}
	m.replica.evidence.log = m.log
	m.checkups.wanted = make(chan struct{})
	m.standing.reported = make(chan model.NodeID)
	m.ca = &caServer{m: m}
	m.relay = &relayServer{m: m, room: make(chan struct{}, maxRelayed)}
	m.dispatcher = dispatcher.New(dispatcher.Config{
		Self: cfg.Identity.NodeID(), Backend: m, Host: sessionHost{m}, Logger: cfg.Logger,
	})
	m.control = controlapi.New(m)
	m.control.TrustedUnderlay = cfg.TrustedUnderlay
	return m, nil
}

// ControlServer returns the admin API. The daemon also serves it on the local socket. The context of a call identifies
// its caller: see rpcauth.
func (m *Manager) ControlServer() pb.ControlServer { return controlServer{m.control, m} }

// CAServer returns the API of the certificate authority. The daemon also serves it on the local socket.
func (m *Manager) CAServer() pb.CAServer { return m.ca }

// Guard authorises calls by the methods' options and the nodes and admin certificates in the state.
func (m *Manager) Guard() rpcauth.Guard {
	return rpcauth.Guard{Rules: rpcauth.API(), Members: members{m}, Admins: m, Audit: m.cfg.AuditLog.Calls()}
}

// View returns the newest state of this manager.
func (m *Manager) View() *state.State { return m.replica.view() }

// Changed returns a channel that is closed when View becomes newer than at the time of the call.
func (m *Manager) Changed() <-chan struct{} { return m.replica.changed() }

// Removed returns a channel that is closed when the manager was removed from the group. Its node is then a worker or
// removed.
func (m *Manager) Removed() <-chan struct{} { return m.removed }

// Ready returns a channel that is closed when the manager has joined the group and has the cluster's state.
func (m *Manager) Ready() <-chan struct{} { return m.ready }

// Addr returns the address of the listener.
func (m *Manager) Addr() net.Addr { return m.listener.Addr() }

// Raft returns this manager's view of the group. It is zero until the manager has joined.
func (m *Manager) Raft() raftnode.Status {
	if n := m.node.Load(); n != nil {
		return n.Status()
	}
	return raftnode.Status{}
}

// Run takes part in the group and serves the APIs. It returns nil when ctx ends or the manager is removed (see
// Removed), and an error after a failure that the manager cannot recover from.
func (m *Manager) Run(ctx context.Context) error {
	if m.listener != nil {
		defer m.listener.Close()
	}
	s, err := m.loadOrJoin(ctx)
	if err != nil {
		return err
	}
	self := raftnode.Peer{ID: s.ID, NodeID: string(m.cfg.Identity.NodeID()), Addr: m.cfg.AdvertiseAddr}
	cluster := string(m.cfg.Identity.ClusterID())
	carrier := transport.New(transport.Config{ClusterID: cluster, Self: self, Dial: m.dialMember, Epoch: m.epoch, Refused: m.checkRefusal, Logger: m.log})
	raft := raftnode.Config{
		ID: self.ID, NodeID: self.NodeID, Addr: self.Addr, ClusterID: cluster,
		FS: timedFS{m.cfg.FS, &m.replica.counters.syncs}, Dir: s.raftDir(m.cfg.DataDir), Key: s.Key,
		StateMachine: m.replica, Transport: carrier, Logger: m.log, Bootstrap: s.Bootstrap, Peers: s.peers,
		HeartbeatTicks: 3, // each heartbeat wakes every manager, which is a third of the load of idle ones
		AuditEvery:     m.cfg.auditEvery, Build: version.Version + " " + version.Commit,
	}
	if sim := m.cfg.Simulator; sim != nil {
		sim.ConfigureRaft(&raft)
	}
	node, err := raftnode.Open(raft)
	if err != nil {
		return err
	}
	m.former = s.Former
	m.node.Store(node)
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.runRaft(gctx, node) })
	g.Go(func() error { return m.serve(gctx, transport.NewServer(cluster, s.ID, node, raftCaller, m.admitGroup)) })
	g.Go(func() error { return m.dispatcher.Run(gctx) })
	g.Go(func() error { return m.followLeadership(gctx, node) })
	g.Go(func() error { return m.watchStanding(gctx, node) })
	g.Go(func() error { return m.awaitSuccessor(gctx) })
	if log := m.cfg.AuditLog; log != nil {
		g.Go(func() error { m.writeAuditLog(gctx, log); return nil })
	}
	g.Go(func() error { m.awaitMinLevel(gctx); return nil }) // the leader may be of the previous release
	g.Go(func() error { return m.closeRetired(gctx) })
	g.Go(func() error { return m.repeatCheckups(gctx) })
	g.Go(func() error { return m.start(gctx) })
	g.Go(func() error { return m.followAutolock(gctx) })
	g.Go(func() error { return m.findMembers(gctx, node) })
	err = g.Wait()
	if errors.Is(err, raftnode.ErrRemoved) {
		close(m.removed)
		return nil
	}
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}

// runRaft runs the raft node. It always returns an error, so that everything else ends with the node.
func (m *Manager) runRaft(ctx context.Context, node *raftnode.Node) error {
	if err := node.Run(ctx); err != nil {
		return err
	}
	return context.Canceled
}

// start creates the first objects of a new cluster, and closes ready when the state is available.
func (m *Manager) start(ctx context.Context) error {
	if b := m.cfg.Bootstrap; b != nil {
		if err := m.bootstrap(ctx, *b); err != nil {
			return fmt.Errorf("cannot make the cluster: %w", err)
		}
	}
	for {
		changed := m.Changed()
		if _, ok := m.View().Cluster(); ok {
			close(m.ready)
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// raftCaller returns the id of the node that calls the Raft service, and whether its certificate has expired.
func raftCaller(ctx context.Context) (nodeID string, expired bool) {
	p := rpcauth.Peer(ctx)
	return string(p.Node), !p.Expired.IsZero()
}

// dialMember opens a connection for raft. It accepts an expired certificate if the node is a member of the group. After
// a long power failure all certificates may have expired, and the managers need each other to renew them.
func (m *Manager) dialMember(_ context.Context, addr string) (*grpc.ClientConn, error) {
	return m.connect(addr, m.cfg.Identity.MemberDialOptions(m.isMember), m.levelOptions())
}

// isMember reports whether a node is in the group of managers.
func (m *Manager) isMember(id model.NodeID) bool {
	return slices.ContainsFunc(m.Raft().Members, func(p raftnode.Member) bool { return p.NodeID == string(id) })
}

package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/agent/local/store"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/auth/audit"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/rpc/readonly"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Run runs the daemon until ctx ends. It serves the local socket and the node's own sandboxes. On a node in a cluster,
// it also runs the agent and the manager. Workloads and data path stay as they are when it returns.
func Run(ctx context.Context, cfg Config) error {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return err
	}
	balancing, err := agent.ChooseBalancing(cfg.Balancer, cfg.IPVSScheduler, cfg.Logger)
	if err == nil {
		balancing, err = balancing.WithFastPath(cfg.FastPath)
	}
	if err != nil {
		return err
	}
	group, err := cfg.socketGroup()
	if err != nil {
		return err
	}
	for _, dir := range []string{cfg.DataDir, cfg.RunDir} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("cannot make %s: %w", dir, err)
		}
	}
	unlock, err := lockDir(cfg.DataDir)
	if err != nil {
		return err
	}
	defer unlock()
	auditLog, err := cfg.openAudit()
	if err != nil {
		return err
	}
	if auditLog != nil {
		defer auditLog.Close()
	}
	sockets, err := cfg.listenLocal()
	if err != nil {
		return err
	}
	defer sockets.close()
	l := sockets.Listener(socketName)
	if err := cfg.shareSocket(group); err != nil {
		l.Close()
		return err
	}
	cfg.linkDockerSocket()
	defer cfg.unlinkDockerSocket()
	if err := linkDataDir(cfg); err != nil {
		cfg.Logger.Warn("`swarmnet daemon reset` will need --data-dir", "err", err)
	}
	managerAddrs, err := cfg.parseManagerAddrs()
	if err != nil {
		l.Close()
		return err
	}
	d := &daemon{
		cfg: cfg, configuredManagers: managerAddrs, balancing: balancing, log: cfg.Logger, started: time.Now(),
		memberInstalled: make(chan struct{}, 1), agentChanged: make(chan struct{}),
	}
	d.featureTests, d.features = testKernelFeatures(cfg.Logger)
	d.audit, d.sockets = auditLog, sockets
	d.containers = cfg.newContainerd()
	d.containers.Peers = d.imagePeers      // finds an image on other nodes
	d.containers.Follow = d.syncTagForTask // resolves a task's tag as the cluster does
	if err := d.containers.RepairVolumes(); err != nil {
		l.Close()
		return fmt.Errorf("cannot finish the interrupted import of a volume: %w", err)
	}
	const hostRoot = "/"
	if err := containerd.ReloadAppArmor(ctx, hostRoot); err != nil {
		d.log.Warn("containers keep the AppArmor rules of an earlier start", "err", err)
	}
	d.imageSweepWake = make(chan struct{}, 1)
	_ = checkContainerd(ctx, d.containers) // if containerd starts later, the agent notices that
	defer d.containers.Close()
	d.assignmentsChanged = make(chan struct{}, 1)
	if err := d.openLocal(); err != nil {
		l.Close()
		return err
	}
	d.nameAllVolumes(ctx)
	if err := d.containers.DropStagedVolumes(); err != nil {
		d.log.Warn("cannot delete the files of an interrupted import", "err", err)
	}
	rec, inCluster, err := loadRecord(cfg.DataDir) // the saved membership
	if err != nil {
		l.Close()
		return err
	}
	if inCluster {
		id, err := ca.Load(d.identityDir())
		if err != nil {
			l.Close()
			return fmt.Errorf("this node is in a cluster but its identity cannot be read (%w): restore %s from a backup; "+
				"or move %s aside, start the daemon and join the cluster again", err, d.identityDir(), recordPath(cfg.DataDir))
		}
		if rec, err = d.updateAddresses(rec); err != nil {
			l.Close()
			return err
		}
		d.installMember(newMember(d, id, rec, nil))
	}
	if d.removed, err = loadRemoval(cfg.DataDir); err != nil {
		d.log.Warn("cannot tell whether this node was removed from a cluster", "err", err)
	}
	// The goroutines get a context that ends only after announceStop, which needs the agent and the manager.
	stopRequested := ctx.Done()
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer stop()
		select {
		case <-stopRequested:
			d.announceStop(ctx)
		case <-ctx.Done():
		}
		return nil
	})
	if err := d.startHTTP(ctx, g, group); err != nil {
		l.Close()
		return err
	}
	g.Go(func() error { return d.runMembers(ctx) })
	g.Go(func() error { return d.followAddresses(ctx) })
	g.Go(func() error { return d.runDocker(ctx) })
	g.Go(func() error { return d.sweepImages(ctx) })
	g.Go(func() error { return d.watchImageDisk(ctx) })
	g.Go(func() error { return serveGRPC(ctx, d.localServer(), l) })
	d.notifyReady(ctx)
	return g.Wait()
}

// daemon is the state of a running node: its own networks and sandboxes, and its member. The member runs the agent and
// the manager while the node is in a cluster.
type daemon struct {
	containers         *containerd.Engine
	imageSweepWake     chan struct{} // wakes sweepImages
	cfg                Config
	configuredManagers []string // HOST:PORT of managers from the configuration
	balancing          agent.Balancing
	featureTests       []doctor.Feature // kernel features at the start
	features           []string         // names of those that work
	log                *slog.Logger
	started            time.Time
	audit              *audit.Log // may be nil
	sockets            *localSockets

	imageDiskLow atomic.Bool // see watchImageDisk

	// commandLock is held during Init, Join and Leave, so that only one of them runs at a time.
	commandLock  sync.Mutex
	addrLock     sync.Mutex         // keeps a sandbox from starting while takeOverAddresses releases its endpoint
	updateLock   sync.Mutex         // orders the calls of UpdateSandbox
	activeProbes atomic.Int32       // number of running calls of answerProbe and answerHealthReport
	usageCalls   singleflight.Group // lets concurrent calls of answerUsage share one measurement

	mu              sync.Mutex
	member          *member
	lastErr         error         // the error with which the last member ended
	removed         *removal      // the cluster that removed this node; nil once the node is in a cluster again
	memberInstalled chan struct{} // a member was installed: ends runStandaloneAgent

	cleanupLock  sync.Mutex    // held while a leaving member removes its objects from the host
	local        *store.Store  // the node's own networks and sandboxes, which no manager controls
	agent        *agent.Agent  // the member's agent or the standalone one; nil between two agents
	agentChanged chan struct{} // closed and replaced by setAgent

	netnsLocks namespaceLocks
	execs      execTable
	imports    sync.Map   // by volume name: the staging directory of the last import that has begun
	pauseLock  sync.Mutex // held while an export pauses containers, so that no other export thaws them

	symlinkCalls       hang.Calls[string] // resolves the symbolic links of bind mounts, with a timeout
	assignmentsChanged chan struct{}      // wakes Docker's driver if the agent or its assignments have changed

	generatedNames generatedNames
}

// updateAddresses updates the addresses in a member's record for this start of the daemon, and saves the record.
func (d *daemon) updateAddresses(rec record) (record, error) {
	next, err := d.cfg.applyAddressFlags(rec)
	if err != nil {
		return rec, err
	}
	// Check only an address that applyAddressFlags has replaced. An unchanged one must not fail the start, because its
	// interface may come up later. followHostAddrs only chooses addresses that the host has.
	addrReplaced := advertisedHostOrVTEP(next) != advertisedHostOrVTEP(rec) || next.Addresses.VTEP != rec.Addresses.VTEP
	next = d.cfg.followHostAddrs(next)
	if addrReplaced {
		if err := next.Addresses.checkBindable(); err != nil {
			return rec, err
		}
	}
	if next.Addresses != rec.Addresses {
		d.logAddresses(rec, next)
	}
	return next, saveRecord(d.cfg.DataDir, next)
}

func (d *daemon) identityDir() string { return filepath.Join(d.cfg.DataDir, "identity") }

// currentMember returns the node's membership, or nil if the node is in no cluster.
func (d *daemon) currentMember() *member {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.member
}

// installMember makes m the node's membership, and wakes runMembers to run it.
func (d *daemon) installMember(m *member) {
	d.mu.Lock()
	d.member, d.lastErr = m, nil
	d.mu.Unlock()
	wake.Up(d.memberInstalled)
}

// uninstallMember drops a member that has ended with err. If a successor is installed already, that one stays.
func (d *daemon) uninstallMember(m *member, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastErr = err
	if d.member == m {
		d.member = nil
	}
	close(m.dropped)
}

// runMembers runs the installed member. While there is none, it runs an agent for the node's own sandboxes. If a member
// fails, the daemon ends with its error, and the init system starts it again. The data path is not affected.
func (d *daemon) runMembers(ctx context.Context) error {
	for {
		if m := d.currentMember(); m != nil {
			err := m.run(ctx)
			if errors.Is(err, errMoved) { // its successor, with the new addresses, is installed already
				err = nil
			}
			var removed removedError
			if errors.As(err, &removed) && ctx.Err() == nil {
				if err = d.cleanUpAfterRemoval(ctx, m, removed); err == nil {
					err = errLeft // from here on, a removal is like a leave
				}
			}
			if ctx.Err() != nil {
				return nil
			}
			d.uninstallMember(m, err)
			if err != nil && !errors.Is(err, errLeft) {
				return err
			}
		}
		if d.currentMember() != nil {
			continue
		}
		if err := d.runStandaloneAgent(ctx); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// localServer returns the server of the local socket.
func (d *daemon) localServer() *grpc.Server {
	return d.apiServer(rpcauth.Guard{Rules: rpcauth.API(), Audit: d.auditCalls()}, grpc.Creds(d.localCreds()))
}

// serverOptions returns the options that all servers of this node's API have.
func (d *daemon) serverOptions(guard rpcauth.Guard, identify grpc.ServerOption) []grpc.ServerOption {
	// readonly.Options keeps the panic of a call that only reads from ending the daemon.
	opts := append(guard.Options(), readonly.Options(guard.Rules, d.log)...)
	return append(append(opts, manager.StandardOptions()...), identify)
}

// apiServer returns a server of this node's own API and, on a manager, of the cluster's. The option identify tells the
// server who each caller is.
func (d *daemon) apiServer(guard rpcauth.Guard, identify grpc.ServerOption) *grpc.Server {
	s := grpc.NewServer(append(d.serverOptions(guard, identify), grpc.ChainUnaryInterceptor(d.serveOnce))...)
	d.registerNodeAPI(s)
	pb.RegisterHostServer(s, hostServer{d: d})
	pb.RegisterRecoveryServer(s, recoveryServer{d: d})
	registerManagerService := func(desc grpc.ServiceDesc, server func(*manager.Manager) any) {
		s.RegisterService(forwardingDesc(desc, func() (any, error) {
			m, err := d.manager()
			if err != nil {
				return nil, err
			}
			return server(m), nil
		}), nil)
	}
	registerManagerService(pb.Control_ServiceDesc, func(m *manager.Manager) any { return m.ControlServer() })
	registerManagerService(pb.CA_ServiceDesc, func(m *manager.Manager) any { return m.CAServer() })
	registerManagerService(pb.Access_ServiceDesc, func(m *manager.Manager) any { return m.AccessServer() })
	registerManagerService(pb.Archive_ServiceDesc, func(m *manager.Manager) any { return m.ArchiveServer() })
	registerManagerService(pb.Autolock_ServiceDesc, func(m *manager.Manager) any { return m.AutolockServer() })
	registerManagerService(pb.Diagnosis_ServiceDesc, func(m *manager.Manager) any { return m.DiagnosisServer() })
	registerManagerService(pb.ImageTags_ServiceDesc, func(m *manager.Manager) any { return m.ImageTagsServer() })
	registerManagerService(pb.Relay_ServiceDesc, func(m *manager.Manager) any { return m.RelayServer() })
	// Register gRPC's reflection and health services.
	manager.ServeStandard(s, func(ctx context.Context, service string, try bool) (serving, known bool) {
		if service == pb.Control_ServiceDesc.ServiceName {
			m, err := d.manager()
			if err != nil {
				return false, true
			}
			return m.Health(ctx, service, try)
		}
		return true, service == "" || service == pb.Local_ServiceDesc.ServiceName
	})
	return s
}

// serveOnce is the manager's ServeOnce, if this node has one.
func (d *daemon) serveOnce(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	if wire.RequestID(ctx) != "" {
		if m, err := d.manager(); err == nil {
			return m.ServeOnce(ctx, req, info, handle)
		}
	}
	return handle(ctx, req)
}

// manager returns the running manager, or an error with the reason why there is none.
func (d *daemon) manager() (*manager.Manager, error) {
	m := d.currentMember()
	if m == nil {
		why := "this node is in no cluster"
		if r := d.removal(); r != nil {
			why = r.String()
		}
		return nil, status.Error(codes.FailedPrecondition,
			why+": make one with `swarmnet cluster init`, or join one with `swarmnet cluster join`")
	}
	if m.isLockedManager() { // by autolock
		return nil, lockedError()
	}
	if err := m.managerError(); err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "%v; %s", err, m.managerRemedy())
	}
	if mgr := m.manager.Load(); mgr != nil {
		select {
		case <-mgr.Ready():
			return mgr, nil
		default:
		}
	}
	if m.id.Role() == model.RoleManager {
		return nil, status.Error(codes.Unavailable, "the manager on this node is still starting: try again in a moment")
	}
	return nil, status.Error(codes.FailedPrecondition, "this node is a worker: run cluster commands on a manager, or promote this node there with `swarmnet node promote`")
}

// errDataDirInUse is wrapped by the error of lockDir. Its text is the beginning of that error's sentence.
var errDataDirInUse = errors.New("another daemon uses")

// lockDir locks the data directory, so that two daemons cannot use it at the same time.
func lockDir(dir string) (func(), error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("cannot lock the data directory: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("%w %s: stop it first, or give this one another --data-dir", errDataDirInUse, dir)
	}
	return func() { f.Close() }, nil
}

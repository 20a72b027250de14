package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/model"
)

// errLeft is returned by a member that has left its cluster.
var errLeft = errors.New("the node has left the cluster")

// member is the node's membership in one cluster. It runs an agent, and a manager while the node has that role.
type member struct {
	d          *daemon
	id         *ca.Identity // the node's key and certificate, which has its role
	log        *slog.Logger
	boundAddrs localAddrs         // the local addresses, fixed for the member's life
	rttMeter   *roundtrip.Meter   // measures the round trip to the managers, and closes connections that time out
	bootstrap  *manager.Bootstrap // from `cluster init`, until the cluster is created; used only by runManager

	agent   *agent.Agent // set once by run, under mu
	manager atomic.Pointer[manager.Manager]

	// mu guards the fields down to hasAssignments, except for the channels.
	mu                sync.Mutex
	rec               record
	managerErr        error         // why a node with the manager role has no running manager
	wantRole          model.Role    // the role to get a certificate for
	renewalsWake      chan struct{} // wantRole or the root has changed: wakes runRenewals
	managerWake       chan struct{} // wakes runManager
	epoch             uint64        // of the last known recovery; older assignments do not change the role
	recoveryRequests  chan *recoveryRequest
	handledRootStages rootStages // progress of the root CA's rotation at the last renewal: see rootca.go

	assignments      model.AssignmentSet // the last one received
	hasAssignments   bool
	firstAssignments chan struct{} // closed when the first assignments arrive

	// If only one node has an image, a manager asks another to keep a spare copy.
	queuedSpareImages sync.Map   // the images that fetchSpareImage is going to fetch
	spareFetchLock    sync.Mutex // held while fetchSpareImage fetches one of them

	removalReported chan string // see reportRemoval

	dialed  chan struct{} // a manager was dialed: wakes findManagers
	moved   chan struct{} // closed when the node has new addresses, and a new member replaces this one
	leaving chan struct{} // closed by leave
	ended   chan struct{} // closed when run has returned
	dropped chan struct{} // closed when the daemon has dropped the member
}

func newMember(d *daemon, id *ca.Identity, rec record, b *manager.Bootstrap) *member {
	return &member{
		d: d, id: id, rec: rec, bootstrap: b, boundAddrs: rec.addrsToBind(),
		log:              d.log.With("node", model.ShortID(id.NodeID())),
		rttMeter:         &roundtrip.Meter{Floor: model.NodeDescription{OutboundOnly: rec.OutboundOnly}.ExpectedRoundTrip()},
		wantRole:         id.Role(),
		renewalsWake:     make(chan struct{}, 1),
		managerWake:      make(chan struct{}, 1),
		recoveryRequests: make(chan *recoveryRequest),
		firstAssignments: make(chan struct{}),
		dialed:           make(chan struct{}, 1),
		moved:            make(chan struct{}),
		leaving:          make(chan struct{}),
		ended:            make(chan struct{}),
		dropped:          make(chan struct{}),

		removalReported: make(chan string, 1),
	}
}

// run runs the member until ctx ends, and then returns nil. It returns errLeft if the node leaves, errMoved if it has
// new addresses, and a removedError if it was removed. Any other error means that it cannot go on.
func (m *member) run(ctx context.Context) error {
	defer close(m.ended)
	a, err := agent.New(m.agentConfig())
	if err != nil {
		return err
	}
	m.mu.Lock()
	m.agent = a
	m.mu.Unlock()
	m.d.setAgent(a)
	defer m.d.setAgent(nil)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return a.Run(ctx) })
	g.Go(func() error { return m.runManager(ctx) })
	g.Go(func() error { return m.rttMeter.Run(ctx) })
	g.Go(func() error { return m.runRenewals(ctx) })
	g.Go(func() error { return m.awaitRemoval(ctx) })
	g.Go(func() error { return m.findManagers(ctx, a) })
	g.Go(func() error {
		select {
		case <-m.moved:
			return errMoved
		case <-m.leaving:
			return errLeft
		case <-ctx.Done():
			return nil
		}
	})
	return g.Wait()
}

func (m *member) agentConfig() agent.Config {
	cfg, rec := m.d.cfg, m.record()
	var firstSet sync.Once
	onSet := func(set model.AssignmentSet) {
		firstSet.Do(func() { m.d.moveBridgeOffCluster(set) }) // later networks avoid this node's pools
		m.handleAssignments(set)
	}
	return agent.Config{
		NodeID:       m.id.NodeID(),
		ClusterID:    m.id.ClusterID(),
		Dial:         m.dial,
		Managers:     m.managerAddrs(),
		DataDir:      filepath.Join(cfg.DataDir, "agent"),
		DataKey:      m.id.AgentKey(),
		CNIDir:       cfg.cniDir(),
		RunDir:       cfg.RunDir,
		VTEP:         rec.Addresses.VTEP,
		GossipAddr:   netip.AddrPortFrom(advertisedHostOrVTEP(rec), uint16(cfg.GossipPort)),
		LocalVTEP:    m.boundAddrs.VTEP,
		LocalGossip:  netip.AddrPortFrom(m.boundAddrs.Host, uint16(cfg.GossipPort)),
		APIAddr:      rec.Addresses.Advertise,
		Hostname:     cfg.Hostname,
		Version:      version.Version,
		ResolvConf:   cfg.ResolvConf,
		DNS:          cfg.DNS,
		Balancing:    m.d.balancing,
		FloatingHook: cfg.FloatingHook,
		Pools:        cfg.poolRanges(),
		FlowsOff:     cfg.Flows == "off",
		FirewallOff:  m.d.cfg.HostFirewall == FirewallOff,
		Features:     m.d.features,
		Workloads:    cfg.workloadPolicy(m.d.containers),
		Logger:       m.log,
		OnSet:        onSet,
		OnRemoved:    m.reportRemoval,
		Probe:        m.d.answerProbe,
		Checkup:      m.d.answerHealthReport,
		Usage:        m.d.answerUsage,
		CallBack:     m.callBack,
		Images:       m.d.answerImages,
		KeepImage:    m.fetchSpareImage,
		Local:        m.d.local,

		OutboundOnly: rec.OutboundOnly,
		RoundTrip:    m.rttMeter.RoundTrip,
		SinceData:    m.rttMeter.SinceData,

		GossipProbeInterval: cfg.GossipProbeInterval,
		RemoveVolumes:       m.d.removeAnonymousVolumes,
		DockerVolumes:       m.d.volumesOnlyInDocker,
		DockerStore:         cfg.hasDockerStore(),
		WhyNoSession:        m.whyNoSession,
	}
}

// advertisedHostOrVTEP returns the advertised address without its port, or the VTEP if that cannot be parsed.
func advertisedHostOrVTEP(r record) netip.Addr {
	if addr := r.Addresses.advertisedHost(); addr.IsValid() {
		return addr
	}
	return r.Addresses.VTEP
}

func (m *member) record() record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rec
}

// saveRecord saves the current record. It holds the lock, because handleAssignments may be about to save a new list of
// managers.
func (m *member) saveRecord() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return saveRecord(m.d.cfg.DataDir, m.rec)
}

// handleAssignments handles a new assignment set. It saves a changed list of managers and notes the role that this node
// should have.
func (m *member) handleAssignments(set model.AssignmentSet) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if rootStagesOf(set) != rootStagesOf(m.assignments) {
		m.wakeRenewals()
	}
	m.assignments = set
	m.d.notifyAssignmentsChanged()
	if !m.hasAssignments {
		m.hasAssignments = true
		close(m.firstAssignments)
	}
	oldRec := m.rec
	if len(set.Cluster.Managers) > 0 {
		m.rec.Managers = slices.Clone(set.Cluster.Managers)
	}
	if !slices.Equal(m.rec.Managers, oldRec.Managers) {
		if err := saveRecord(m.d.cfg.DataDir, m.rec); err != nil {
			m.log.Error("cannot save the node's record", "err", err)
		}
	}
	m.followAssignedRoleLocked()
}

// followAssignedRole sets wantRole to the role in the last assignment set.
//
// Each new set does that. runRenewals calls it too, because a manager that stops after a demotion sets wantRole to
// worker itself. If the node was promoted again meanwhile, the set with that promotion has arrived already, and there
// may be no other.
func (m *member) followAssignedRole() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.followAssignedRoleLocked()
}

func (m *member) followAssignedRoleLocked() {
	set := &m.assignments
	if self, ok := set.Nodes[set.Self]; ok && self.Spec.Role != m.wantRole && set.Cluster.Epoch >= m.epoch {
		m.wantRole = self.Spec.Role
		m.wakeForRole()
	}
}

// wakeForRole wakes everything that depends on wantRole. If the certificate has that role already, nothing is renewed,
// so the manager must be woken here.
func (m *member) wakeForRole() {
	m.wakeRenewals()
	m.wakeManager()
}

func (m *member) wakeRenewals() { wake.Up(m.renewalsWake) }

func (m *member) wantedRole() model.Role {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.wantRole
}

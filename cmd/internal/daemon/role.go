package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// wakeManager wakes runManager to check the node's roles again.
func (m *member) wakeManager() { wake.Up(m.managerWake) }

// runManager runs a manager while both the node's certificate and its assignments give it that role. With autolock, it
// first waits for the unlock key: see autolock.go.
func (m *member) runManager(ctx context.Context) error {
	for ctx.Err() == nil {
		if m.isLockedManager() {
			if err := m.awaitUnlock(ctx); err != nil {
				return err
			}
			continue
		}
		m.decryptWorkerKey()
		// Test the lock again, because a locked worker may have got a manager's certificate since the test above.
		if m.id.Role() == model.RoleManager && m.wantedRole() == model.RoleManager && !m.id.Locked() {
			if err := m.runManagerOnce(ctx); err != nil {
				return err
			}
			continue
		}
		select {
		case <-ctx.Done():
		case <-m.managerWake:
		}
	}
	return nil
}

// runManagerOnce runs a manager until ctx ends or the node is no longer a manager.
func (m *member) runManagerOnce(ctx context.Context) error {
	formerDirs, err := m.d.dataDirs(formerManagerPrefix)
	if err != nil {
		return err
	}
	dir, rec := filepath.Join(m.d.cfg.DataDir, "manager"), m.record()
	mgr, err := manager.New(manager.Config{
		Identity:      m.id,
		DataDir:       dir,
		FormerDirs:    formerDirs,
		ListenAddr:    rec.Addresses.Listen,
		AdvertiseAddr: rec.Addresses.Advertise,
		SecondAddr:    rec.swarmAddr(), // with Docker Swarm's port, or empty
		Bootstrap:     m.bootstrap,
		JoinVia:       m.managerAddrs,
		Contacts:      m.d.configuredManagers,
		MaxLevel:      uint32(m.d.cfg.MaxFeatureLevel),
		Checkup:       m.d.answerHealthReport,
		PublishTables: m.publishTables,
		Logger:        m.log,
		AuditLog:      m.d.audit,

		TrustedUnderlay: m.d.cfg.TrustedUnderlay,
	})
	if err != nil {
		return m.handleManagerFailure(ctx, fmt.Errorf("cannot start the manager: %w", err))
	}
	m.manager.Store(mgr)
	defer m.manager.Store(nil)

	request, demoted, err := m.superviseManager(ctx, mgr)
	switch {
	case request != nil:
		m.forceNewCluster(request)
		return nil
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, manager.ErrSucceeded): // a successor exists: the cluster was recovered on another node
		return m.yieldToSuccessor(mgr.SucceededBy())
	case errors.Is(err, manager.ErrNoManager): // the other managers do not know this node as a manager
		m.log.Warn("this node continues as a worker", "err", err)
		m.setWantedRole(model.RoleWorker)
		return nil
	case demoted:
		return m.afterDemotion(mgr, dir)
	case err != nil:
		return m.handleManagerFailure(ctx, fmt.Errorf("the manager has stopped: %w", err))
	}
	// The manager has ended by itself. Start it again after a pause.
	wake.Sleep(ctx, time.Second)
	return nil
}

// superviseManager runs a manager until it ends, the user requests a recovery, or the node is demoted. It returns that
// request, if there is one, and the manager's error.
func (m *member) superviseManager(ctx context.Context, mgr *manager.Manager) (request *recoveryRequest, demoted bool, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var g errgroup.Group
	g.Go(func() error {
		defer stop()
		return mgr.Run(ctx)
	})
	request, demoted = m.awaitManagerEnd(ctx, mgr)
	stop()
	err = g.Wait()
	select {
	case <-mgr.Ready():
		m.bootstrap = nil // the cluster exists: a manager without its log must join it instead of creating another
	default:
	}
	select {
	case <-mgr.Removed():
		demoted = true
	default:
	}
	return request, demoted, err
}

// awaitManagerEnd returns when the manager must stop: ctx has ended, the user requests a recovery, or the node is
// demoted.
func (m *member) awaitManagerEnd(ctx context.Context, mgr *manager.Manager) (request *recoveryRequest, demoted bool) {
	for ready := mgr.Ready(); ; {
		select {
		case <-ctx.Done():
			return nil, false
		case <-ready:
			m.wakeForRole() // the certificate may need a new address
			ready = nil
		case <-mgr.Removed():
			return nil, true
		case request = <-m.recoveryRequests:
			return request, false
		case <-m.managerWake:
			if m.id.Role() != model.RoleManager {
				return nil, true
			}
		}
	}
}

// afterDemotion makes the node a worker, and deletes the data of its stopped manager in dir.
func (m *member) afterDemotion(mgr *manager.Manager, dir string) error {
	m.log.Info("this node is no longer a manager")
	m.setWantedRole(model.RoleWorker)
	// An older epoch means that the cluster was recovered elsewhere without this manager. Then keep the data, because
	// it may have changes that the other copy lacks.
	if c, _ := mgr.View().Cluster(); c.Epoch < m.clusterEpoch() {
		return m.d.setManagerDirAside()
	}
	return manager.Erase(dir)
}

// isDemoted reports whether the cluster wants this node to be a worker. It may still have a manager's certificate.
func (m *member) isDemoted(ctx context.Context) bool {
	// The assignments may lag behind a demotion that was acknowledged a moment ago, so ask the node's manager first.
	if mgr := m.manager.Load(); mgr != nil {
		_ = mgr.Linearize(ctx) // without a quorum, its last state is the best that is known
		select {
		case <-mgr.Removed():
			return true
		default:
		}
		if self, ok := mgr.View().Node(m.id.NodeID()); ok && self.Spec.Role == model.RoleWorker {
			return true
		}
	}
	return m.wantedRole() == model.RoleWorker
}

// awaitWorkerRole waits until the node has a worker's certificate and runs no manager. It returns false if that takes
// longer than membershipTimeout.
func (m *member) awaitWorkerRole(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, membershipTimeout)
	defer cancel()
	for m.id.Role() == model.RoleManager || m.manager.Load() != nil {
		if !wake.Sleep(ctx, 20*time.Millisecond) {
			return false
		}
	}
	return true
}

// handleManagerFailure handles the error of a manager that cannot run. If its raft log cannot be trusted, it must not
// vote again until the user has acted. The node then keeps running as a worker and reports the error. Any other error
// ends the daemon, and the init system starts it again.
func (m *member) handleManagerFailure(ctx context.Context, err error) error {
	if !errors.Is(err, raftnode.ErrQuarantined) {
		return err
	}
	m.setManagerErr(err)
	m.log.Error("this node continues without its manager: `swarmnet doctor` shows what to do", "err", err)
	for m.id.Role() == model.RoleManager {
		select {
		case <-ctx.Done():
			return nil
		case r := <-m.recoveryRequests:
			m.forceNewCluster(r)
			return nil
		case <-m.managerWake:
		}
	}
	// The other managers have a quorum and have removed this one from their raft group.
	if err := m.d.setManagerDirAside(); err != nil {
		return err
	}
	m.setManagerErr(nil)
	return nil
}

// managerRemedy returns the remedy for a manager that has stopped for good. If the node has a session with another
// manager, the others have a quorum and so the data. Otherwise, this node's data may be the last copy.
func (m *member) managerRemedy() string {
	if m.isLockedManager() {
		return unlockHint
	}
	m.mu.Lock()
	a, err, self := m.agent, m.managerErr, m.assignments.Nodes[m.assignments.Self]
	m.mu.Unlock()
	if errors.Is(err, raftnode.ErrUnreadable) {
		return "no data is lost" // the error itself says what to do
	}
	if a != nil && a.Status().Manager != "" {
		return fmt.Sprintf("the other managers have the data: run `swarmnet node demote %s` and `swarmnet node "+
			"promote %[1]s` on one of them, and this manager joins again", self.Name())
	}
	return "do not delete this manager's data: no manager with a quorum answers, so it may be the last copy. " +
		"Start the other managers. If they are lost, " +
		"run `swarmnet cluster init --force-new-cluster` on a manager whose data is intact, " +
		"or here if there is none, " +
		"or `swarmnet cluster restore` with a backup"
}

// formerManagerPrefix is the prefix of the directories that setManagerDirAside sets aside.
const formerManagerPrefix = "manager.old-"

// setManagerDirAside sets the directory of the node's manager aside, unless it is empty. It does not delete the data,
// because that may be the last copy of a cluster.
func (d *daemon) setManagerDirAside() error {
	dir := filepath.Join(d.cfg.DataDir, "manager")
	if names, err := os.ReadDir(dir); errors.Is(err, fs.ErrNotExist) || err == nil && len(names) == 0 {
		return nil
	}
	aside := filepath.Join(d.cfg.DataDir, formerManagerPrefix+time.Now().UTC().Format("20060102T150405.000"))
	if err := os.Rename(dir, aside); err != nil {
		return err
	}
	d.log.Warn("the data of this node's former manager is kept: delete it when the cluster works", "dir", aside)
	return nil
}

func (m *member) setManagerErr(err error) {
	m.mu.Lock()
	m.managerErr = err
	m.mu.Unlock()
	m.reportManagerErr(err)
}

// publishTables passes a change of the cluster's tables to the agent's gossip, if the member has an agent.
func (m *member) publishTables(d wire.Delta) error {
	m.mu.Lock()
	a := m.agent
	m.mu.Unlock()
	if a == nil {
		return nil
	}
	return a.PublishTables(d)
}

// reportManagerErr tells the other managers why this one does not run.
func (m *member) reportManagerErr(err error) {
	m.mu.Lock()
	a := m.agent
	m.mu.Unlock()
	if a != nil {
		a.ManagerFailed(err)
	}
}

func (m *member) setWantedRole(r model.Role) {
	m.mu.Lock()
	m.wantRole = r
	m.mu.Unlock()
	m.wakeForRole()
}

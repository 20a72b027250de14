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

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// wakeManager wakes runManager to check the node's roles again.
func (m *member) wakeManager() { wake.Up(m.managerWake) }

// runManager runs a manager while both the node's certificate and the cluster give it that role.
func (m *member) runManager(ctx context.Context) error {
	for ctx.Err() == nil {
		if m.locked() {
			if err := m.awaitUnlock(ctx); err != nil {
				return err
			}
			continue
		}
		m.unsealWorker()
		if m.id.Role() == swarmnet.RoleManager && m.wantedRole() == swarmnet.RoleManager && !m.id.Locked() {
			if err := m.manageOnce(ctx); err != nil {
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

// manageOnce runs a manager until ctx ends or the node is no longer a manager.
func (m *member) manageOnce(ctx context.Context) error {
	former, err := m.d.dataDirs(formerManagerPrefix)
	if err != nil {
		return err
	}
	dir, rec := filepath.Join(m.d.cfg.DataDir, "manager"), m.record()
	mgr, err := manager.New(manager.Config{
		Identity:      m.id,
		DataDir:       dir,
		FormerDirs:    former,
		ListenAddr:    rec.Addresses.Listen,
		AdvertiseAddr: rec.Addresses.Advertise,
		SecondAddr:    rec.swarmAddr(),
		Bootstrap:     m.bootstrap,
		JoinVia:       m.managers(),
		Contacts:      m.d.contacts,
		MaxLevel:      uint32(m.d.cfg.MaxFeatureLevel),
		Checkup:       m.d.answerCheckup,
		PublishTables: m.publishTables,
		Logger:        m.log,
		AuditLog:      m.d.audit,
	})
	if err != nil {
		return m.withoutManager(ctx, fmt.Errorf("cannot start the manager: %w", err))
	}
	m.manager.Store(mgr)
	defer m.manager.Store(nil)

	asked, demoted, err := m.supervise(ctx, mgr)
	switch {
	case asked != nil:
		m.recover(asked)
		return nil
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, manager.ErrSucceeded):
		return m.succeeded(mgr.SucceededBy())
	case errors.Is(err, manager.ErrNoManager):
		m.log.Warn("this node continues as a worker", "err", err)
		m.setWanted(swarmnet.RoleWorker)
		return nil
	case demoted:
		return m.afterDemotion(mgr, dir)
	case err != nil:
		return m.withoutManager(ctx, fmt.Errorf("the manager has stopped: %w", err))
	}
	// The manager has ended by itself. Start it again after a pause.
	wake.Sleep(ctx, time.Second)
	return nil
}

// supervise runs a manager until it ends, the user asks for a recovery, or the node is demoted.
func (m *member) supervise(ctx context.Context, mgr *manager.Manager) (asked *recovery, demoted bool, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var g errgroup.Group
	g.Go(func() error {
		defer stop()
		return mgr.Run(ctx)
	})
	asked, demoted = m.awaitManagerEnd(ctx, mgr)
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
	return asked, demoted, err
}

// awaitManagerEnd returns when the manager must stop.
func (m *member) awaitManagerEnd(ctx context.Context, mgr *manager.Manager) (asked *recovery, demoted bool) {
	for ready := mgr.Ready(); ; {
		select {
		case <-ctx.Done():
			return nil, false
		case <-ready:
			m.wakeForRole() // the certificate may need a new address
			ready = nil
		case <-mgr.Removed():
			return nil, true
		case asked = <-m.recoveries:
			return asked, false
		case <-m.managerWake:
			if m.id.Role() != swarmnet.RoleManager {
				return nil, true
			}
		}
	}
}

// afterDemotion makes the node a worker, and deletes the data of its stopped manager in dir.
func (m *member) afterDemotion(mgr *manager.Manager, dir string) error {
	m.log.Info("this node is no longer a manager")
	m.setWanted(swarmnet.RoleWorker)
	// The cluster was recovered elsewhere, and this former manager was not told.
	if c, _ := mgr.View().Cluster(); c.Epoch < m.clusterEpoch() {
		return m.d.renameManagerDir()
	}
	return manager.Erase(dir)
}

// withoutManager handles a manager that cannot go on. If its log cannot be trusted, it must not vote again until the
// user has acted. The node then goes on as a worker and reports the error. Any other error ends the daemon, and the
// init system starts it again.
func (m *member) withoutManager(ctx context.Context, err error) error {
	if !errors.Is(err, raftnode.ErrQuarantined) {
		return err
	}
	m.setManagerErr(err)
	m.log.Error("this node continues without its manager: `swarmnet doctor` shows what to do", "err", err)
	for m.id.Role() == swarmnet.RoleManager {
		select {
		case <-ctx.Done():
			return nil
		case r := <-m.recoveries:
			m.recover(r)
			return nil
		case <-m.managerWake:
		}
	}
	// The other managers have a quorum and have removed this one from their raft group.
	if err := m.d.renameManagerDir(); err != nil {
		return err
	}
	m.setManagerErr(nil)
	return nil
}

// managerCure returns the remedy for a manager that has stopped for good. If the node has a session with another
// manager, the others have a quorum and so the data. Otherwise, this node's data may be the last copy.
func (m *member) managerCure() string {
	if m.locked() {
		return unlockCure
	}
	m.mu.Lock()
	a, err, self := m.agent, m.managerErr, m.set.Nodes[m.set.Self]
	m.mu.Unlock()
	if errors.Is(err, raftnode.ErrUnreadable) {
		return "nothing is lost" // the error names the way out
	}
	if a != nil && a.Status().Manager != "" {
		return fmt.Sprintf("the other managers have the data: run `swarmnet node demote %s` and `swarmnet node "+
			"promote %[1]s` on one of them, and this manager joins again", self.Name())
	}
	return "no other manager with a quorum answers, so do not delete this data, it may be the last copy: start the other managers; if they are lost, " +
		"run `swarmnet cluster init --force-new-cluster` on a manager whose data is whole, or here if there is none, " +
		"or `swarmnet cluster restore` with a backup"
}

// formerManagerPrefix begins the names that renameManagerDir gives.
const formerManagerPrefix = "manager.old-"

// renameManagerDir renames the directory of the node's manager, unless it is empty. It may be the last copy of a
// cluster.
func (d *daemon) renameManagerDir() error {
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

func (m *member) setWanted(r swarmnet.Role) {
	m.mu.Lock()
	m.wantRole = r
	m.mu.Unlock()
	m.wakeForRole()
}

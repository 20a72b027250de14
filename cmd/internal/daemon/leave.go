package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
)

// checkMayLeave returns an error if the cluster may need this node as a manager. It lets a demotion finish first,
// because a script leaves right after `node demote`, which returns before the node has a worker's certificate.
func (m *member) checkMayLeave(ctx context.Context) error {
	if m.isDemoted(ctx) && !m.awaitWorkerRole(ctx) {
		return needsForceError("cluster leave: this node was demoted, but the managers have not released it yet: " +
			"check with `swarmnet node ls` that they have a quorum and try again, or force it")
	}
	switch {
	case m.isLockedManager():
		return needsForceError("cluster leave: this manager is locked, and the cluster may need it: " +
			"run `swarmnet cluster unlock` first, or force it")
	case m.countVoters() == 1:
		return needsForceError("cluster leave: this node is the only manager: the cluster would end, and its networks, " +
			"services and join tokens would be erased: keep them with `swarmnet cluster backup FILE`, then force it")
	case m.id.Role() == model.RoleManager:
		return needsForceError("cluster leave: this node is a manager, and leaving may cost the cluster its quorum: " +
			"demote it first with `swarmnet node demote`, or force it")
	}
	return nil
}

// releaseAddresses asks the managers to release the addresses of this node's own sandboxes on the cluster's networks.
// If no manager answers, they release them after they have declared the node down.
func (m *member) releaseAddresses(ctx context.Context) {
	m.mu.Lock()
	a := m.agent
	m.mu.Unlock()
	isClusterNetwork := func(att model.NetworkAttachment) bool {
		_, own := m.d.local.Read().Networks[att.Network]
		return !own
	}
	usesClusterNetwork := func(sb local.Sandbox) bool { return slices.ContainsFunc(sb.Spec.Networks, isClusterNetwork) }
	if a == nil || !slices.ContainsFunc(a.Sandboxes(), usesClusterNetwork) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := a.Detach(ctx, everySandbox, everyNetwork); err != nil {
		m.log.Warn("the managers still hold addresses of this node's sandboxes", "err", err)
	}
}

// handOverFloatingIPs passes this node's floating addresses to other nodes.
func (m *member) handOverFloatingIPs(ctx context.Context) {
	m.mu.Lock()
	a := m.agent
	m.mu.Unlock()
	if a != nil {
		a.HandOver(ctx)
	}
}

// leaveRaftGroup asks the other managers to remove this node from their raft group, and waits for that. If it fails,
// the node leaves nevertheless.
func (m *member) leaveRaftGroup(ctx context.Context) {
	mgr := m.manager.Load()
	if mgr == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	// The second argument is the actor that events and the audit log name.
	if err := mgr.Demote(ctx, "node "+string(m.id.NodeID()), m.id.NodeID()); err != nil {
		m.log.Warn("leaving the cluster although no other manager has confirmed it", "err", err)
	}
}

// leave stops the member and removes all of its objects and files from the host.
func (m *member) leave(ctx context.Context) error {
	m.d.cleanupLock.Lock()
	defer m.d.cleanupLock.Unlock()
	close(m.leaving)
	select {
	case <-m.ended:
	case <-ctx.Done():
		return ctx.Err()
	}
	return m.removeFromHost(ctx, func() error { return nil })
}

// removeFromHost removes all objects and files of a stopped member from the host. It calls beforeDelete before it
// deletes the membership's files, so that a removed node can save the reason first. After an error, it may be called
// again.
func (m *member) removeFromHost(ctx context.Context, beforeDelete func() error) error {
	m.mu.Lock()
	a := m.agent
	m.mu.Unlock()
	if a != nil {
		if err := a.Leave(ctx); err != nil {
			return fmt.Errorf("cannot take everything off this host: %w: run the command again", err)
		}
	}
	if err := beforeDelete(); err != nil {
		return err
	}
	dir := m.d.cfg.DataDir
	errs := []error{os.Remove(recordPath(dir))} // without its record, the node is in no cluster
	if errors.Is(errs[0], fs.ErrNotExist) {     // an earlier attempt has removed it
		errs[0] = nil
	}
	// The data of a locked or failed manager may be the last copy of the cluster. Move it out of the way of RemoveAll.
	if m.managerError() != nil {
		errs = append(errs, m.d.setManagerDirAside())
	}
	// With autolock, only the node's identity decrypts data that was set aside. So copy it there before it is deleted.
	errs = append(errs, m.d.copyIdentityToFormerManagerDirs(), ca.Forget(m.d.identityDir()))
	for _, sub := range []string{"agent", "manager"} {
		errs = append(errs, os.RemoveAll(filepath.Join(dir, sub)))
	}
	return errors.Join(errs...)
}

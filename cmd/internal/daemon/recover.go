package daemon

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// recoveryServer recovers a cluster from one manager's data, or from a backup: see restore.go.
type recoveryServer struct {
	pb.UnimplementedRecoveryServer
	d *daemon
}

// recoveryRequest asks runManager to create a new raft group, because only runManager may stop the manager.
type recoveryRequest struct {
	done chan struct{} // closed when out and err are set
	out  manager.Recovered
	err  error
}

// ForceNewCluster replaces the manager by the only member of a new raft group. The agent and all tasks keep running.
func (s recoveryServer) ForceNewCluster(ctx context.Context, req *pb.ForceNewClusterRequest) (*pb.RecoveryResponse, error) {
	d := s.d
	d.commandLock.Lock()
	defer d.commandLock.Unlock()
	m, err := d.awaitMember(ctx)
	if err != nil {
		return nil, err
	}
	if m == nil {
		return nil, status.Error(codes.FailedPrecondition, "this node is in no cluster, so there is nothing to recover: make a new cluster, or restore a backup with `swarmnet cluster restore`")
	}
	if m.id.Role() != model.RoleManager {
		return nil, status.Error(codes.FailedPrecondition, "this node is a worker and has no copy of the cluster: run the command on a manager, or restore a backup with `swarmnet cluster restore`")
	}
	if m.isLockedManager() {
		return nil, lockedError()
	}
	if err := m.checkSameAddress(req); err != nil {
		return nil, err
	}
	if addr := m.findManagerWithQuorum(ctx); addr != "" {
		return nil, status.Errorf(codes.FailedPrecondition, "the cluster lives: manager %s answers, and the managers have a quorum. If this node's manager is damaged, `swarmnet cluster info` says what to do; to continue with one manager, run `swarmnet node demote` for the others", addr)
	}
	ctx, cancel := context.WithTimeout(ctx, membershipTimeout)
	defer cancel()
	r := &recoveryRequest{done: make(chan struct{})}
	select {
	case m.recoveryRequests <- r:
	case <-ctx.Done():
		return nil, status.Error(codes.Unavailable, "this node's manager does not stop: restart the daemon and try again")
	}
	<-r.done // a recovery cannot be cancelled once it has begun
	if r.err != nil {
		return nil, status.Error(codes.FailedPrecondition, r.err.Error())
	}
	if err := m.awaitEpoch(ctx, r.out.Cluster.Epoch); err != nil {
		return nil, err
	}
	return recoveryResponse(m, r.out), nil
}

// findManagerWithQuorum returns the address of another manager with a quorum, or "". It asks each manager to renew this
// node's certificate, because only a manager with a quorum can do that.
func (m *member) findManagerWithQuorum(ctx context.Context) string {
	rec := m.record()
	return findFirstManager(ctx, rec.Managers, rec.Addresses.Advertise, func(ctx context.Context, addr string) bool {
		conn, err := m.dial(ctx, addr)
		if err != nil {
			return false
		}
		defer conn.Close()
		return ca.Renew(ctx, conn, m.id) == nil
	})
}

// checkSameAddress returns an error if the request names another address than the node's.
func (m *member) checkSameAddress(req *pb.ForceNewClusterRequest) error {
	if req.GetListenAddr() == "" && req.GetAdvertiseAddr() == "" {
		return nil
	}
	addrs, err := m.d.cfg.resolveAddresses(req.GetListenAddr(), req.GetAdvertiseAddr())
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if current := m.record().Addresses.Advertise; addrs.Advertise != current {
		return status.Errorf(codes.InvalidArgument, "this node advertises %s: configure the daemon to advertise %s first", current, req.GetAdvertiseAddr())
	}
	return nil
}

// forceNewCluster creates the new raft group, and stores the result in r. The manager must not be running.
func (m *member) forceNewCluster(r *recoveryRequest) {
	defer close(r.done)
	rec := m.record()
	r.out, r.err = manager.ForceNewCluster(manager.Recovery{
		DataDir: filepath.Join(m.d.cfg.DataDir, "manager"), Addr: rec.Addresses.Advertise, Now: time.Now(),
		MaxLevel: uint32(m.d.cfg.MaxFeatureLevel),
	}, m.id)
	if r.err != nil {
		m.log.Error("cannot create the new cluster", "err", r.err)
		return
	}
	m.log.Warn("created a new cluster from this manager's copy", "former managers", r.out.Former, "former log", r.out.FormerLog, "damage", r.out.Damage)
	m.setManagerErr(nil)
}

// awaitEpoch waits until this node's manager leads the new raft group.
func (m *member) awaitEpoch(ctx context.Context, epoch uint64) error {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for {
		if mgr := m.manager.Load(); mgr != nil {
			if c, ok := mgr.View().Cluster(); ok && c.Epoch == epoch && mgr.Linearize(ctx) == nil {
				return nil
			}
		}
		if err := m.managerError(); err != nil {
			return status.Errorf(codes.FailedPrecondition, "the new cluster was made, and its manager does not run: %v", err)
		}
		select {
		case <-ctx.Done():
			return status.Error(codes.Unavailable, "the new cluster was made, and its manager is still starting: `swarmnet cluster info` shows when it is ready")
		case <-m.ended:
			return status.Error(codes.Unavailable, "the new cluster was made, and the node has stopped: see the daemon's log")
		case <-ticker.C:
		}
	}
}

func recoveryResponse(m *member, r manager.Recovered) *pb.RecoveryResponse {
	out := &pb.RecoveryResponse{
		NodeId: string(m.id.NodeID()), AdvertiseAddr: m.record().Addresses.Advertise, LastChange: timestamppb.New(r.LastChange),
		Damage: r.Damage, FormerManagers: r.Former, FormerLog: r.FormerLog, UnlockKey: r.Cluster.UnlockKey(),
		NodesToTell: r.ToTell, // they cannot know this manager's address, so the user must give it to them
	}
	if !r.AwaitedUntil.IsZero() { // until then, the manager gives up no node that has yet to reconnect
		out.AwaitedUntil = timestamppb.New(r.AwaitedUntil)
	}
	out.WorkerToken, _ = ca.TokenFor(r.Cluster, model.RoleWorker)
	out.ManagerToken, _ = ca.TokenFor(r.Cluster, model.RoleManager)
	return out
}

// yieldToSuccessor turns this manager into a worker, because its cluster was recovered on another node. The manager's
// data is kept, because it may have changes that the other copy lacks.
func (m *member) yieldToSuccessor(epoch uint64) error {
	m.mu.Lock()
	m.epoch, m.wantRole = epoch, model.RoleWorker
	m.mu.Unlock()
	m.wakeForRole()
	m.log.Error("this node is a worker now: if the new manager has a new address, run `swarmnet cluster join` with it",
		"reason", manager.ErrSucceeded)
	return m.d.setManagerDirAside()
}

// clusterEpoch returns the highest known epoch of the cluster.
func (m *member) clusterEpoch() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(m.epoch, m.assignments.Cluster.Epoch)
}

// hasLostManagers reports whether the agent has no session with any manager.
func (m *member) hasLostManagers() bool {
	m.mu.Lock()
	a := m.agent
	m.mu.Unlock()
	return a != nil && a.Status().Manager == ""
}

// switchManagers connects the node to its cluster through the addresses of new managers. All tasks keep running.
func (m *member) switchManagers(ctx context.Context, t ca.Token, managers []string) (*pb.JoinClusterResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, membershipTimeout)
	defer cancel()
	lastErr := errors.New("a manager's address HOST:PORT is missing")
	for _, addr := range managers {
		conn, err := m.id.DialByToken(t, addr)
		if err != nil {
			return nil, status.Error(codes.InvalidArgument, err.Error())
		}
		err = ca.Renew(ctx, conn, m.id)
		conn.Close()
		if err != nil {
			lastErr = fmt.Errorf("this node is in the cluster of the token already, and cannot follow manager %s: %s", addr, status.Convert(err).Message())
			continue
		}
		m.mu.Lock()
		m.rec.Managers = managers
		a := m.agent
		m.mu.Unlock()
		a.Follow(managers)
		m.afterRenewal()
		if err := m.saveRecord(); err != nil {
			return nil, err
		}
		return &pb.JoinClusterResponse{
			NodeId: string(m.id.NodeID()), Role: roleToProto(m.id.Role()), OutboundOnly: m.record().OutboundOnly,
		}, nil
	}
	return nil, status.Error(codes.FailedPrecondition, lastErr.Error())
}

// findFirstManager calls test for all managers except for self at the same time. It returns the address of one for
// which test returned true within four seconds, or "".
func findFirstManager(ctx context.Context, managers []string, self string, test func(context.Context, string) bool) string {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	answers := make(chan string, len(managers))
	for _, addr := range managers {
		go func() {
			if addr == self || !test(ctx, addr) {
				addr = ""
			}
			answers <- addr
		}()
	}
	for range managers {
		if addr := <-answers; addr != "" {
			return addr
		}
	}
	return ""
}

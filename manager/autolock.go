package manager

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// autolockRetry is the pause after a failed attempt to apply the unlock key.
const autolockRetry = time.Second

// unlockKey returns the unlock key in this manager's state.
func (m *Manager) unlockKey() string {
	c, _ := m.View().Cluster()
	return c.UnlockKey()
}

// followAutolock keeps this manager's disk sealed with the cluster's unlock key, until ctx ends.
func (m *Manager) followAutolock(ctx context.Context) error {
	unfinished := m.cfg.Identity.Autolock() // a power failure may have interrupted a change
	logged := ""
	for {
		changed := m.Changed()
		var retry <-chan time.Time
		if unfinished || m.unlockKey() != m.cfg.Identity.UnlockKey() {
			err := m.applyAutolock(ctx)
			unfinished = err != nil
			if unfinished {
				changed, retry = nil, time.After(autolockRetry)
			}
			if err != nil && ctx.Err() == nil && status.Code(err) != codes.Unavailable && err.Error() != logged {
				logged = err.Error()
				m.log.Error("cannot apply the cluster's autolock setting to this disk, trying again", "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-retry:
		}
	}
}

// applyAutolock makes the disk agree with the cluster's setting. It needs a quorum, because a manager that reads its
// log passes through former settings.
func (m *Manager) applyAutolock(ctx context.Context) error {
	if err := m.Linearize(ctx); err != nil {
		return err
	}
	m.sealing.Lock()
	defer m.sealing.Unlock()
	c, ok := m.View().Cluster()
	if !ok {
		return errStarting
	}
	return m.sealDisk(c.UnlockKey())
}

// sealDisk seals this manager's keys with an unlock key, or unseals them if it is empty. The node's key comes last,
// because followAutolock repeats the change while that differs.
func (m *Manager) sealDisk(unlockKey string) error {
	id := m.cfg.Identity
	for _, dir := range append([]string{m.cfg.DataDir}, m.cfg.FormerDirs...) {
		if err := sealDataKeys(m.cfg.FS, dir, id, unlockKey != ""); err != nil {
			return err
		}
	}
	if id.UnlockKey() == unlockKey {
		return nil
	}
	if err := id.SetUnlockKey(unlockKey); err != nil {
		return err
	}
	m.log.Info("stored this manager's keys anew", "autolock", id.Autolock())
	return nil
}

type autolockServer struct {
	pb.UnimplementedAutolockServer
	m *Manager
}

// AutolockServer returns the API for the unlock key. The daemon also serves it on the local socket.
func (m *Manager) AutolockServer() pb.AutolockServer { return autolockServer{m: m} }

// GetUnlockKey answers even without a quorum, because the missing managers may be waiting for the key.
func (s autolockServer) GetUnlockKey(ctx context.Context, _ *pb.GetUnlockKeyRequest) (*pb.GetUnlockKeyResponse, error) {
	behind := status.Convert(s.m.Linearize(ctx)).Message()
	return &pb.GetUnlockKeyResponse{UnlockKey: s.m.unlockKey(), Behind: behind}, nil
}

func (s autolockServer) SetUnlockKey(ctx context.Context, r *pb.SetUnlockKeyRequest) (*pb.SetUnlockKeyResponse, error) {
	key := r.GetUnlockKey()
	if key != "" {
		var err error
		if key, err = ca.ParseUnlockKey(key); err != nil {
			return nil, wire.Malformed(err)
		}
	}
	results, err := s.m.Propose(ctx, rpcauth.Peer(ctx).Actor(), state.SetUnlockKey{Key: key})
	if err != nil {
		return nil, err
	}
	if err := controlapi.Rejection(results[0]); err != nil {
		return nil, err
	}
	return &pb.SetUnlockKeyResponse{Pending: s.applyOnAll(ctx)}, nil
}

// applyOnAll waits until the managers have changed their disks, and returns those that have not.
func (s autolockServer) applyOnAll(ctx context.Context) []*pb.PendingManager {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	members := s.m.Raft().Members
	pending := make([]*pb.PendingManager, len(members))
	var wg sync.WaitGroup
	for i, p := range members {
		wg.Go(func() {
			err := s.applyOn(ctx, p)
			if err == nil {
				return
			}
			why := status.Convert(err).Message()
			if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
				why = "it is locked, off or out of reach"
			}
			n, _ := s.m.View().Node(model.NodeID(p.NodeID))
			pending[i] = &pb.PendingManager{Name: n.Name(), Why: why}
		})
	}
	wg.Wait()
	pending = slices.DeleteFunc(pending, func(p *pb.PendingManager) bool { return p == nil })
	slices.SortFunc(pending, func(a, b *pb.PendingManager) int { return strings.Compare(a.GetName(), b.GetName()) })
	return pending
}

func (s autolockServer) applyOn(ctx context.Context, p raftnode.Member) error {
	if p.NodeID == string(s.m.cfg.Identity.NodeID()) {
		return s.m.applyAutolock(ctx)
	}
	conn, err := s.m.dial(ctx, p.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = pb.NewAutolockClient(conn).Apply(ctx, &pb.ApplyAutolockRequest{})
	return err
}

func (s autolockServer) Apply(ctx context.Context, _ *pb.ApplyAutolockRequest) (*pb.ApplyAutolockResponse, error) {
	return &pb.ApplyAutolockResponse{}, s.m.applyAutolock(ctx)
}

// FormerKeys may answer any node, because only the newest unlock key opens the answer.
func (s autolockServer) FormerKeys(context.Context, *pb.FormerKeysRequest) (*pb.FormerKeysResponse, error) {
	c, _ := s.m.View().Cluster()
	return &pb.FormerKeysResponse{Sealed: ca.SealFormerKeys(c.UnlockKeys)}, nil
}

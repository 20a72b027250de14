package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// startOptions is a raft identity with data that is only available at the start.
type startOptions struct {
	raftIdentity
	Bootstrap bool
	peers     []raftnode.Peer
}

// loadOrJoin returns this manager's raft identity. It loads the existing one, creates the first one of a new group, or
// joins the existing group.
func (m *Manager) loadOrJoin(ctx context.Context) (startOptions, error) {
	s, err := openRaftIdentity(m.cfg.FS, m.cfg.DataDir, m.cfg.Identity)
	knowsManagers := m.cfg.JoinVia != nil && len(m.cfg.JoinVia()) > 0
	switch {
	case err == nil && m.cfg.Bootstrap == nil && !hasLog(m.cfg.FS, s.raftDir(m.cfg.DataDir)) && knowsManagers:
		// The entries that this member had acknowledged are missing: its log was lost, or removed after a quarantine.
		// It must join with a new raft id.
		return m.joinGroup(ctx)
	case err == nil:
		// If the first start was interrupted, there may be no log yet. Bootstrap has no effect if there is one.
		return startOptions{raftIdentity: s, Bootstrap: m.cfg.Bootstrap != nil && s.ID == firstRaftID}, nil
	case !errors.Is(err, errNoRaftIdentity):
		return startOptions{}, err
	case m.cfg.Bootstrap != nil:
		s = newRaftIdentity(firstRaftID)
		return startOptions{raftIdentity: s, Bootstrap: true}, s.saveFor(m.cfg.FS, m.cfg.DataDir, m.cfg.Identity)
	case !knowsManagers:
		return startOptions{}, fmt.Errorf("%s has no identity for the group of managers, and knows no manager to join through", m.cfg.DataDir)
	}
	return m.joinGroup(ctx)
}

// firstRaftID is the raft id of the member that creates the group.
const firstRaftID = 1

// ErrNoManager reports that the other managers do not accept this one in their group, because its node is a worker or
// unknown.
var ErrNoManager = errors.New("this node is not one of the managers")

// joinGroup asks the other managers to add this one to the group, until one of them has done so.
func (m *Manager) joinGroup(ctx context.Context) (startOptions, error) {
	for {
		others := slices.DeleteFunc(slices.Clone(m.cfg.JoinVia()), func(addr string) bool { return addr == m.cfg.AdvertiseAddr })
		last := errors.New("no other manager is known")
		for _, addr := range others {
			resp, err := m.requestJoin(ctx, addr)
			if err == nil {
				return m.saveJoined(resp)
			}
			last = fmt.Errorf("cannot join the group of managers through %s: %s", addr, status.Convert(err).Message())
			switch status.Code(err) {
			case codes.Unauthenticated:
				if !m.cfg.Identity.Expired() { // otherwise the node is about to renew it
					return startOptions{}, last
				}
			case codes.PermissionDenied:
				return startOptions{}, fmt.Errorf("%w: %w", ErrNoManager, last)
			case codes.InvalidArgument:
				return startOptions{}, last
			}
		}
		m.log.Warn("cannot join the group of managers yet, trying again", "error", last)
		if !wake.Sleep(ctx, time.Second) {
			return startOptions{}, ctx.Err()
		}
	}
}

// saveJoined stores the raft identity that the leader has given to this manager.
func (m *Manager) saveJoined(resp *pb.JoinGroupResponse) (startOptions, error) {
	if err := m.sealDisk(resp.GetUnlockKey()); err != nil { // before any state reaches the disk
		return startOptions{}, err
	}
	s := newRaftIdentity(resp.GetRaftId()).inNewDir(m.cfg.FS, m.cfg.DataDir)
	p := startOptions{raftIdentity: s}
	for _, one := range resp.GetMembers() {
		p.peers = append(p.peers, raftnode.Peer{ID: one.GetRaftId(), NodeID: one.GetNodeId(), Addr: one.GetAddr()})
	}
	return p, s.saveFor(m.cfg.FS, m.cfg.DataDir, m.cfg.Identity)
}

func (m *Manager) requestJoin(ctx context.Context, addr string) (*pb.JoinGroupResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	conn, err := m.connect(addr, m.cfg.Identity.DialOptions(), m.levelOptions())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return pb.NewRaftMembershipClient(conn).Join(ctx, &pb.JoinGroupRequest{
		NodeId: string(m.cfg.Identity.NodeID()), Addr: m.cfg.AdvertiseAddr,
	})
}

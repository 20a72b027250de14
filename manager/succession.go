package manager

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A cluster can be recreated from one copy of its state: see ForceNewCluster and Restore. Managers of the former group
// may still run or return later. The cluster's epoch distinguishes the two groups. If a manager learns of a higher
// epoch, it stops, and its node continues as a worker of the new cluster.

// ErrSucceeded ends a manager if its cluster was recreated from another copy.
var ErrSucceeded = errors.New("this cluster was made anew from another manager's copy or from a backup, and that one has replaced this one")

// epoch returns the cluster's epoch, or 0 if this manager does not have the state yet.
func (m *Manager) epoch() uint64 {
	c, _ := m.View().Cluster()
	return c.Epoch
}

// admitEpoch refuses a caller with a lower epoch. The error contains a signature that proves the higher epoch.
func (m *Manager) admitEpoch(epoch uint64) error {
	c, ok := m.View().Cluster()
	if !ok || epoch == 0 || epoch >= c.Epoch {
		return nil
	}
	proof, err := successorOf(c)
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	st, err := status.New(codes.FailedPrecondition, ErrSucceeded.Error()).WithDetails(proof)
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	return st.Err()
}

// successorOf returns the proof of a cluster's epoch.
func successorOf(c model.Cluster) (*pb.Successor, error) {
	signature, err := ca.SignEpoch(c)
	return &pb.Successor{Epoch: c.Epoch, Signature: signature, Cross: ca.CrossCerts(c.CA)}, err
}

// admitGroup refuses raft messages of a member with another epoch. Its group counts members by itself, so the same raft
// id may be another member's there, or a removed one's.
func (m *Manager) admitGroup(epoch uint64) error {
	if c, ok := m.View().Cluster(); ok && epoch > c.Epoch {
		return status.Error(codes.FailedPrecondition, "this manager belongs to a former group of the cluster's managers")
	}
	return m.admitEpoch(epoch)
}

// checkRefusal checks whether an error from another manager announces a successor cluster.
func (m *Manager) checkRefusal(err error) {
	for _, d := range status.Convert(err).Details() {
		if s, ok := d.(*pb.Successor); ok {
			if err := m.acceptSuccessor(s); err != nil {
				m.log.Warn("refused a message about a successor of this cluster", "error", err)
			}
		}
	}
}

// acceptSuccessor ends this manager if s is correctly signed and has a higher epoch.
func (m *Manager) acceptSuccessor(s *pb.Successor) error {
	if err := m.cfg.Identity.VerifyEpoch(s.GetEpoch(), s.GetSignature(), s.GetCross()...); err != nil {
		return err
	}
	if s.GetEpoch() > m.epoch() {
		select {
		case m.successor <- s.GetEpoch():
		default:
		}
	}
	return nil
}

func (m *Manager) awaitSuccessor(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case epoch := <-m.successor:
		m.succeededBy.Store(epoch)
		return ErrSucceeded
	}
}

// SucceededBy returns the epoch of the cluster that has replaced this one. It is valid after Run has returned
// ErrSucceeded.
func (m *Manager) SucceededBy() uint64 { return m.succeededBy.Load() }

type successionServer struct {
	pb.UnimplementedSuccessionServer
	m *Manager
}

// Announce receives the announcement of a new group. If this manager's group is newer, the error tells the caller.
func (s successionServer) Announce(_ context.Context, req *pb.Successor) (*pb.AnnounceResponse, error) {
	if err := s.m.admitEpoch(req.GetEpoch()); err != nil {
		return nil, err
	}
	if req.GetEpoch() != 0 && s.m.epoch() == 0 { // it may be joining the new group, at the address of a former manager
		return nil, errStarting
	}
	if err := s.m.acceptSuccessor(req); err != nil {
		return nil, status.Error(codes.PermissionDenied, err.Error())
	}
	return &pb.AnnounceResponse{}, nil
}

// announceEvery is the longest pause between two announcements. A former manager that returns acts alone for so long.
const announceEvery = 10 * time.Second

// tellFormer announces the new group to the managers of the former one. It repeats this until each has received it,
// even if its node was removed. They may not know this manager's address, or have formed a new group themselves.
func (m *Manager) tellFormer(ctx context.Context) error {
	left := slices.Clone(m.former)
	if c, _ := m.View().Cluster(); c.Recovery != nil { // another manager may have made the recovery
		for _, f := range c.Recovery.Former {
			if !slices.Contains(left, formerManager(f)) {
				left = append(left, formerManager(f))
			}
		}
	}
	for pause := time.Second; len(left) > 0; pause = min(2*pause, announceEvery) {
		left = slices.DeleteFunc(left, func(f formerManager) bool { return m.announceTo(ctx, f) })
		if !wake.Sleep(ctx, pulse.In(pause)) {
			return nil
		}
	}
	return nil
}

// announceTo sends the announcement to one former manager, and reports whether no further attempt is necessary.
func (m *Manager) announceTo(ctx context.Context, f formerManager) bool {
	c, _ := m.View().Cluster()
	if n, _ := m.View().Node(f.Node); n.RaftID != 0 || f.Addr == "" { // it has joined the new group
		return true
	}
	proof, err := successorOf(c)
	if err != nil {
		m.log.Error("cannot announce the new cluster to the former managers", "error", err)
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	conn, err := m.connect(f.Addr, m.cfg.Identity.MemberDialOptions(func(id model.NodeID) bool { return id == f.Node }))
	if err != nil {
		return true
	}
	defer conn.Close()
	_, err = pb.NewSuccessionClient(conn).Announce(ctx, proof)
	m.checkRefusal(err)
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return m.follows(f)
	case codes.PermissionDenied, codes.Unauthenticated:
		m.log.Error("a former manager refuses to step down: tell its node this manager, or stop its daemon",
			"addr", f.Addr, "error", err)
	}
	return true
}

// follows reports whether the node of a former manager, or another one at its address, has a session with this cluster.
// That ends the former manager, unless the node has been promoted again.
func (m *Manager) follows(f formerManager) bool {
	for n := range m.View().Nodes() {
		promoted := n.ID == f.Node && n.Spec.Role == model.RoleManager
		if !promoted && n.Status.State == model.NodeReady && (n.ID == f.Node || n.Description.APIAddr == f.Addr) {
			return true
		}
	}
	return false
}

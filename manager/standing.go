package manager

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A manager is left behind while it cannot confirm a read, and another manager can. It must then give up its sessions,
// because its nodes would get no changes and be marked down. Alone, it cannot tell this from a lost quorum, during
// which sessions must stay. So it needs a witness: a manager that has a quorum.

// Together, these times leave a node a few seconds to move before the leader marks it down.
const (
	// standingInterval is the time between two reads. Each wakes all managers, even in an idle cluster.
	standingInterval = 2 * time.Second
	// readTimeout limits a read, and the search for a witness.
	readTimeout = time.Second
	// lastReadTimeout limits the read that follows a witness, whose election may just have ended.
	lastReadTimeout = readTimeout / 2
)

// witnessLifetime is the time for which a witness counts, so that one failed call admits no sessions.
const witnessLifetime = 3 * readTimeout

// standing says whether this manager is left behind.
type standing struct {
	reported chan model.NodeID // the callers of ReportQuorum

	mu      sync.Mutex
	witness model.NodeID // empty unless it is left behind
}

// witness returns a manager whose quorum continues without this manager, or "".
func (m *Manager) witness() model.NodeID {
	m.standing.mu.Lock()
	defer m.standing.mu.Unlock()
	return m.standing.witness
}

// whyLeftBehind returns "" unless this manager is left behind.
func (m *Manager) whyLeftBehind() string {
	id := m.witness()
	if id == "" {
		return ""
	}
	witness, _ := m.View().Node(id)
	return fmt.Sprintf("this manager cannot follow the leader, but %s can: use that manager, and run "+
		"`swarmnet doctor` there", witness.Name())
}

// unfit returns an error for callers while this manager is left behind.
func (m *Manager) unfit() error {
	if why := m.whyLeftBehind(); why != "" {
		return status.Error(codes.Unavailable, why)
	}
	return nil
}

// Serving reports whether this manager expects commands to succeed.
func (m *Manager) Serving() bool {
	_, hasState := m.View().Cluster()
	return hasState && m.Leaderless() == 0 && m.witness() == ""
}

// watchStanding keeps the standing up to date until ctx ends.
func (m *Manager) watchStanding(ctx context.Context, node *raftnode.Node) error {
	for wake.Sleep(ctx, pulse.In(standingInterval)) {
		// A leader steps down by itself if it hears no majority, or if its disk hangs.
		if !node.Status().IsLeader && !keepsUp(ctx, node, readTimeout) {
			m.standAside(ctx, node)
		}
	}
	return nil
}

// standAside returns when this manager keeps up again. Until then, it is left behind whenever there is a witness.
func (m *Manager) standAside(ctx context.Context, node *raftnode.Node) {
	defer m.setWitness("")
	var witness model.NodeID
	var seen time.Time
	for ctx.Err() == nil {
		next := time.Now().Add(readTimeout)
		if found := m.findWitness(ctx, node); found != "" {
			witness, seen = found, time.Now()
		} else if time.Since(seen) > witnessLifetime {
			witness = ""
		}
		if keepsUp(ctx, node, lastReadTimeout) || node.Status().Removed { // a demoted manager is about to stop
			return
		}
		m.setWitness(witness)
		wake.Sleep(ctx, time.Until(next))
	}
}

func (m *Manager) setWitness(witness model.NodeID) {
	m.standing.mu.Lock()
	was := m.standing.witness
	m.standing.witness = witness
	m.standing.mu.Unlock()
	if witness == "" {
		return
	}
	if was == "" {
		m.log.Warn(m.whyLeftBehind())
	}
	m.dispatcher.EndSessions(m.unfit())
}

// keepsUp reports whether this manager confirms a read in time. A busy manager also passes if the leader answers and
// entries are applied, so that it does not shed its nodes onto the others. Applied entries alone prove too little,
// because they also arrive over a link that works in only one direction.
func keepsUp(ctx context.Context, node *raftnode.Node, timeout time.Duration) bool {
	ctx, cancel := lag.WithTimeout(ctx, timeout)
	defer cancel()
	before := node.Status()
	if node.Linearize(ctx) == nil {
		return true
	}
	after := node.Status()
	return after.ReadsAnswered > before.ReadsAnswered && after.Applied > before.Applied
}

// findWitness returns a manager that confirms a read or reports its quorum meanwhile, or "". It asks by RenewLeases,
// which needs a quorum and stores nothing.
func (m *Manager) findWitness(ctx context.Context, node *raftnode.Node) model.NodeID {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := lag.WithTimeout(ctx, readTimeout)
	defer cancel()
	st := node.Status()
	confirmed := make(chan model.NodeID, len(st.Members))
	for _, p := range st.Members {
		if p.ID == st.ID {
			continue
		}
		calls.Go(func() {
			conn, err := m.dialDirectly(p.Addr)
			if err != nil {
				return
			}
			defer conn.Close()
			if _, err := pb.NewPresenceClient(conn).RenewLeases(ctx, &pb.RenewLeasesRequest{}); err == nil {
				confirmed <- model.NodeID(p.NodeID)
			}
		})
	}
	select {
	case id := <-confirmed:
		return id
	case id := <-m.standing.reported:
		return id
	case <-ctx.Done():
		return ""
	}
}

// reportQuorum makes the leader a witness for the members that it does not hear. A member whose outgoing connections
// are blocked finds no witness by itself.
func (m *Manager) reportQuorum(ctx context.Context) error {
	for wake.Sleep(ctx, pulse.In(readTimeout)) {
		var calls sync.WaitGroup
		for _, p := range m.Raft().Members {
			if !p.Active {
				calls.Go(func() { m.reportQuorumTo(ctx, p.Addr) })
			}
		}
		calls.Wait()
	}
	return nil
}

func (m *Manager) reportQuorumTo(ctx context.Context, addr string) {
	ctx, cancel := lag.WithTimeout(ctx, readTimeout)
	defer cancel()
	conn, err := m.dialDirectly(addr)
	if err != nil {
		return
	}
	defer conn.Close()
	if m.Linearize(ctx) == nil {
		_, _ = pb.NewRaftMembershipClient(conn).ReportQuorum(ctx, &pb.ReportQuorumRequest{}) // it is usually down
	}
}

// ReportQuorum counts only while the call lasts, so that an old report cannot end sessions after the quorum is lost.
func (s membershipServer) ReportQuorum(ctx context.Context, _ *pb.ReportQuorumRequest,
) (*pb.ReportQuorumResponse, error) {
	ctx, cancel := lag.WithTimeout(ctx, readTimeout)
	defer cancel()
	select {
	case s.m.standing.reported <- rpcauth.Peer(ctx).Node:
	case <-ctx.Done():
	}
	return &pb.ReportQuorumResponse{}, nil
}

package manager

import (
	"context"

	"github.com/swarmnet/swarmnet"
)

// HandOver makes another manager the leader if this one leads, so that its end causes no election timeout. It does
// nothing if no other voter is active and stays.
func (m *Manager) HandOver(ctx context.Context) error {
	st := m.Raft()
	if st.Leader == 0 || st.Leader != st.ID {
		return nil
	}
	for _, other := range st.Members {
		n, _ := m.View().Node(swarmnet.NodeID(other.NodeID))
		if other.ID != st.ID && other.Voter && other.Active && n.Status.Stopping == swarmnet.StopsNothing {
			return m.node.Load().TransferLeadership(ctx, other.ID)
		}
	}
	return nil
}

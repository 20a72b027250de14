package manager

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/model"
)

// HandOver makes another manager the leader if this one leads, so that its end causes no election timeout. It does
// nothing if no other voter is active and stays.
func (m *Manager) HandOver(ctx context.Context) error {
	st := m.Raft()
	if st.Leader == 0 || st.Leader != st.ID {
		return nil
	}
	staying := slices.DeleteFunc(st.Members, func(other raftnode.Member) bool {
		n, _ := m.View().Node(model.NodeID(other.NodeID))
		return n.Status.Stopping != model.StopsNothing
	})
	if next, ok := raftnode.Successor(st.ID, staying); ok {
		return m.node.Load().TransferLeadership(ctx, next.ID)
	}
	return nil
}

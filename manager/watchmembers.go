package manager

import (
	"context"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// memberGrace is the time without a message from a manager after which its sessions count as lost. For a new leader
	// it starts with the term.
	memberGrace         = 1500 * time.Millisecond
	memberCheckInterval = 500 * time.Millisecond
)

// watchMembers maintains the group of managers while this manager leads. It closes the sessions of managers that are
// down, raises the feature level, and removes demoted managers from the group.
func (m *Manager) watchMembers(ctx context.Context) error {
	look := time.NewTimer(pulse.In(memberCheckInterval))
	defer look.Stop()
	last := map[model.NodeID]time.Time{} // time of the last message from each manager in this term
	begin := time.Now()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-look.C:
			look.Reset(pulse.In(memberCheckInterval))
		}
		now, st, view := time.Now(), m.Raft(), m.View()
		for _, p := range st.Members {
			if p.Active {
				last[model.NodeID(p.NodeID)] = now
			}
		}
		alive := func(n model.NodeID) bool {
			heard, ok := last[n]
			if !ok {
				heard = begin
			}
			return now.Sub(heard) < memberGrace+lag.Grace()
		}
		m.closeLostSessions(ctx, view, alive)
		m.findMoved(view, st)
		m.raiseLevel(ctx, view, st)
		m.recordBudgetFloor(ctx)
		if id, ok := memberToRemove(view, st); ok {
			m.removeMember(ctx, id)
		}
		m.recordRemoved(ctx)
	}
}

// closeLostSessions closes the sessions of managers that are not alive.
func (m *Manager) closeLostSessions(ctx context.Context, view *state.State, alive func(model.NodeID) bool) {
	var cmds []state.Command
	for n := range view.Shared().Nodes() {
		if n.Status.State == model.NodeReady && n.Status.Manager != "" && !alive(n.Status.Manager) {
			cmds = append(cmds, state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.Status.Manager})
		}
	}
	if len(cmds) == 0 {
		return
	}
	if _, err := m.Propose(ctx, "leader", cmds...); err != nil && ctx.Err() == nil {
		m.log.Warn("cannot close lost sessions yet", "error", err)
	}
}

// findMoved looks for members that send nothing at the addresses that their nodes' agents report. A new member that was
// restarted with another address knows no other member, so it cannot announce the address itself.
func (m *Manager) findMoved(view *state.State, st raftnode.Status) {
	for _, p := range st.Members {
		n, ok := view.Node(model.NodeID(p.NodeID))
		if addr := n.Description.APIAddr; ok && !p.Active && n.Status.State == model.NodeReady && addr != "" && addr != p.Addr {
			m.node.Load().Found(p.NodeID, addr)
		}
	}
}

// memberToRemove returns a member that must leave the group, because its node is no longer a manager. It returns a
// voter only if more than half of the remaining voters are active.
func memberToRemove(view *state.State, st raftnode.Status) (raftnode.Member, bool) {
	for _, p := range st.Members {
		n, ok := view.Node(model.NodeID(p.NodeID))
		if ok && n.Spec.Role == model.RoleManager && (n.RaftID == p.ID || n.RaftID == 0) {
			continue
		}
		if !p.Voter {
			return p, true
		}
		voters, active := 0, 0
		for _, other := range st.Members {
			if other.ID != p.ID && other.Voter {
				voters++
				if other.Active {
					active++
				}
			}
		}
		if voters > 0 && active > voters/2 {
			return p, true
		}
	}
	return raftnode.Member{}, false
}

// removeMember removes a member from the group. If that is this leader, it transfers the leadership instead, and the
// next leader removes it.
func (m *Manager) removeMember(ctx context.Context, p raftnode.Member) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	node := m.node.Load()
	st := node.Status()
	if p.ID == st.ID {
		if next, ok := raftnode.Successor(st.ID, st.Members); ok {
			m.log.Info("this manager was demoted, and transfers the leadership", "to", next.NodeID)
			if err := node.TransferLeadership(ctx, next.ID); err != nil && ctx.Err() == nil {
				m.log.Warn("cannot transfer the leadership yet", "error", err)
			}
		}
		return
	}
	m.log.Info("removing a manager from the group", "peer", p.NodeID)
	if err := node.Remove(ctx, p.ID); err != nil {
		m.log.Warn("cannot remove a manager from the group yet", "peer", p.NodeID, "error", err)
	}
}

// recordRemoved updates the nodes that have left the group and are workers now. It also does this for a previous
// leader that ended before it could.
func (m *Manager) recordRemoved(ctx context.Context) {
	var cmds []state.Command
	view, members := m.View(), m.Raft().Members
	for n := range view.Shared().Nodes() {
		member := slices.ContainsFunc(members, func(p raftnode.Member) bool { return p.ID == n.RaftID })
		if n.Spec.Role != model.RoleManager && n.RaftID != 0 && !member {
			cmds = append(cmds, state.ClearRaftID{Node: n.ID}, state.SetNodeRole{ID: n.ID, Role: model.RoleWorker})
		}
	}
	if len(cmds) == 0 {
		return
	}
	if _, err := m.Propose(ctx, "leader", cmds...); err != nil && ctx.Err() == nil {
		m.log.Warn("cannot record yet that managers left the group", "error", err)
	}
}

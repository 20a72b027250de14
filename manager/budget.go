package manager

import (
	"context"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/state"
)

// Memory returns the memory that the cluster's objects need on each manager, and their budget.
func (m *Manager) Memory() limits.Memory { return m.control.Memory() }

// recordBudgetFloor stores the need of a cluster that was upgraded, or restored from an older version's backup.
func (m *Manager) recordBudgetFloor(ctx context.Context) {
	if c, exists := m.View().Cluster(); !exists || c.BudgetFloor != 0 {
		return
	}
	floor := state.SetBudgetFloor{Bytes: limits.BudgetFloor(m.Memory().Need)}
	if _, err := m.Propose(ctx, "leader", floor); err != nil && ctx.Err() == nil {
		m.log.Warn("cannot record the lower bound of the memory budget yet", "error", err)
	}
}

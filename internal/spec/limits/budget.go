package limits

import (
	"cmp"
	"fmt"
	"iter"

	"github.com/swarmnet/swarmnet/model"
)

const (
	budgetPercent  = 60 // of the smallest manager's memory
	warningPercent = 80 // of the budget
	bytesPerTask   = 8 << 10
)

// Budget returns the bytes that a cluster's objects may need on each manager, or 0 if there is no limit. need is what
// they need now: it stands in for Cluster.BudgetFloor until that is recorded.
func Budget(c model.Cluster, nodes iter.Seq[*model.Node], need uint64) uint64 {
	if c.Spec.MemoryBudget != 0 {
		return c.Spec.MemoryBudget
	}
	var smallest uint64
	for n := range nodes {
		memory := cmp.Or(n.Description.DaemonMemory, n.Description.Resources.MemoryBytes)
		if memory != 0 && (n.Spec.Role == model.RoleManager || n.Role == model.RoleManager) {
			smallest = min(cmp.Or(smallest, memory), memory)
		}
	}
	return max(smallest/100*budgetPercent, cmp.Or(c.BudgetFloor, BudgetFloor(need)))
}

// BudgetFloor returns the least default budget of a cluster with a need at its upgrade. It leaves room to grow.
func BudgetFloor(need uint64) uint64 { return max(need+need/4, model.DefaultMemoryBudget) }

// MaxTasks returns the number of tasks from which the planners begin no further slot, or 0 if there is none. The budget
// keeps a cluster below it, unless it was lowered or nodes have joined since.
func MaxTasks(c model.Cluster, nodes iter.Seq[*model.Node]) int {
	if c.Spec.MemoryBudget == 0 && c.BudgetFloor == 0 {
		return 0 // the budget covers all services that exist
	}
	return int(Budget(c, nodes, 0) / bytesPerTask)
}

// MemoryCure says what to do if the budget is too small.
const MemoryCure = "use fewer replicas, smaller specs or a lower --task-history-limit, " +
	"or raise the budget with `swarmnet cluster update --memory-budget`"

// Memory compares the need of a cluster with its budget. Sizes are in bytes.
type Memory struct {
	Need, Budget uint64 // a Budget of 0 is no limit
	Largest      string // name of the service with the highest need; empty if there is none
	LargestNeed  uint64
}

// String returns the figures, as the object of "the cluster needs".
func (m Memory) String() string {
	roundUp := func(bytes uint64) uint64 { return (bytes + 1<<20 - 1) >> 20 }
	s := fmt.Sprintf("%d MiB of each manager's memory, and its budget is %d MiB", roundUp(m.Need), m.Budget>>20)
	if m.Largest != "" {
		s += fmt.Sprintf("; the largest service is %s, with %d MiB", m.Largest, roundUp(m.LargestNeed))
	}
	return s
}

// Warning returns a message if the budget is nearly used up, and otherwise "".
func (m Memory) Warning() string {
	if m.Budget == 0 || m.Need*100/m.Budget < warningPercent {
		return ""
	}
	return fmt.Sprintf("%d%% of the memory budget is used: the cluster needs %s", m.Need*100/m.Budget, m)
}
